package pagetest

import (
	"archive/tar"
	"bytes"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"skep/store/needs"
)

// officialEntrypoint behaves as the official image does in what docs/postgres-recipes.md depends on. It starts as root,
// sets the password only in new data, trusts local clients, and first runs a server that only has a Unix socket. From
// version 18 on, it refuses to create data next to that of an older version.
const officialEntrypoint = `#!/bin/sh -e
if [ "$(id -u)" = 0 ]; then
	mkdir -p "$PGDATA"
	chown postgres "$PGDATA"
	chmod 700 "$PGDATA"
	exec su -p postgres -c 'exec /entrypoint'
fi
if [ ! -s "$PGDATA/PG_VERSION" ]; then
	if [ "$PGDATA" != ` + dataDir + ` ] && { [ -s /var/lib/postgresql/PG_VERSION ] || mount | grep ' ` + dataDir + ` '; }; then
		echo 'the volume is mounted as for an older version' >&2
		exit 1
	fi
	initdb --locale=C --encoding=UTF8 --pwfile="$POSTGRES_PASSWORD_FILE"
	echo 'host all all all scram-sha-256' >>"$PGDATA/pg_hba.conf"
	printf "listen_addresses = '*'\njit = off\n" >>"$PGDATA/postgresql.conf"
	pg_ctl -o "-c listen_addresses=''" start
	pg_ctl stop
fi
exec postgres
`

// OldPostgres returns the path of an archive with Debian's PostgreSQL, laid out as the official images up to version 17.
func OldPostgres(tb testing.TB, image string) string {
	tb.Helper()
	dir := PostgresDir(tb)
	return officialArchive(tb, image, installation{dir: dir, share: "/usr/share/postgresql/" + filepath.Base(dir), volume: dataDir, data: dataDir})
}

// NewPostgres returns the path of an archive with conda-forge's PostgreSQL 18, laid out as the official image of that version.
func NewPostgres(tb testing.TB, image string) string {
	tb.Helper()
	top, err := needs.Top()
	must(tb, err)
	dir := filepath.Join(top, "bin", "postgres18")
	if _, err = os.Stat(dir); err != nil {
		needs.Extra(tb, "PostgreSQL 18 is missing: run make test-volumes")
	}
	return officialArchive(tb, image, installation{dir: dir, share: dir + "/share", volume: "/var/lib/postgresql", data: "/var/lib/postgresql/18/docker"})
}

// installation is a PostgreSQL of this machine, and the place of its data in an image.
type installation struct {
	// dir has bin and lib, and share has the files that initdb reads.
	dir, share string
	// volume and data are the image's VOLUME and PGDATA.
	volume, data string
}

func officialArchive(tb testing.TB, image string, in installation) string {
	tb.Helper()
	var layer bytes.Buffer
	w := tar.NewWriter(&layer)
	addFiles(tb, w, in.files(tb))
	addFile(tb, w, "/entrypoint", []byte(officialEntrypoint))
	addFile(tb, w, "/etc/passwd", []byte("root:x:0:0::/:/bin/sh\npostgres:x:999:999::/tmp:/bin/sh\n"))
	for _, dir := range []string{in.volume, "/var/run/postgresql", "/usr/share/zoneinfo"} {
		must(tb, w.WriteHeader(&tar.Header{Typeflag: tar.TypeDir, Name: dir[1:], Mode: 0o1777, Uid: 999, Gid: 999}))
	}
	must(tb, w.Close())
	return writeArchive(tb, image, layer.Bytes(), v1.Config{
		Cmd: []string{"/entrypoint"}, Env: []string{"PATH=/bin:" + in.dir + "/bin", "PGDATA=" + in.data}, StopSignal: "SIGINT",
		Volumes: map[string]struct{}{in.volume: {}}, ExposedPorts: map[string]struct{}{"5432/tcp": {}},
	})
}

// files returns the programs that the recipes use, with their libraries and data.
func (in installation) files(tb testing.TB) (files []string) {
	tb.Helper()
	for _, program := range []string{
		"bin/postgres", "bin/initdb", "bin/pg_ctl", "bin/psql", "bin/pg_dump", "bin/pg_dumpall", "bin/pg_isready", "bin/vacuumdb",
		"lib/plpgsql.so", "lib/dict_snowball.so",
	} {
		for _, file := range withLibraries(tb, filepath.Join(in.dir, program)) {
			files = append(files, filepath.Clean(file))
		}
	}
	must(tb, filepath.WalkDir(in.share, func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
		case slices.Contains([]string{"doc", "locale", "man", "terminfo"}, d.Name()): // thousands of files that nothing reads
			return fs.SkipDir
		case d.Type().IsRegular():
			files = append(files, path)
		}
		return err
	}))
	slices.Sort(files)
	return slices.Compact(files)
}
