package pagetest

import (
	"archive/tar"
	"bytes"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"skep/store/needs"
)

const (
	dataDir = "/var/lib/postgresql/data"

	// entrypoint does what the page needs of the official image.
	entrypoint = `if [ ! -s "$PGDATA/PG_VERSION" ]; then
	initdb --data-checksums --no-locale --auth=scram-sha-256 --pwfile="$POSTGRES_PASSWORD_FILE"
	echo 'host all all all scram-sha-256' >>"$PGDATA/pg_hba.conf"
	[ -z "$POSTGRES_DB" ] || echo "CREATE DATABASE $POSTGRES_DB" | postgres --single postgres
fi
exec postgres -c 'listen_addresses=*' -c unix_socket_directories=/tmp -c jit=off`
)

// Counter is a command for [PostgresArchive]: the application of docs/grow.md.
// It counts its visits in the database.
const Counter = `mkdir -p /tmp/www/cgi-bin
cat >/tmp/www/cgi-bin/index.cgi <<'END'
#!/bin/sh
visit=$(PGCONNECT_TIMEOUT=2 PGPASSWORD=$(cat "$DB_PASSWORD_FILE") psql -Atq -h "$DB_HOST" -U postgres \
	-c 'CREATE TABLE IF NOT EXISTS visits (at timestamp)' -c 'INSERT INTO visits VALUES (now())' -c 'SELECT count(*) FROM visits')
printf 'Content-Type: text/plain\r\n\r\nvisit %s\n' "$visit"
END
chmod +x /tmp/www/cgi-bin/index.cgi
exec httpd -f -p 8080 -h /tmp/www`

// PostgresDir returns the directory of Debian's PostgreSQL.
func PostgresDir(tb testing.TB) string {
	tb.Helper()
	found, _ := filepath.Glob("/usr/lib/postgresql/*/bin/initdb")
	if len(found) == 0 {
		needs.Extra(tb, "PostgreSQL is missing: run make test-volumes or make test-sites")
	}
	return filepath.Dir(filepath.Dir(found[len(found)-1]))
}

// PostgresArchive returns the path of an archive with an image of this machine's PostgreSQL, whatever
// version its name has. With a command, the image runs that in a shell in place of the server.
func PostgresArchive(tb testing.TB, image, command string) string {
	tb.Helper()
	config := v1.Config{User: "postgres", Cmd: []string{"sh", "-ec", command}, Env: []string{"PATH=/bin:" + PostgresDir(tb) + "/bin", "PGDATA=" + dataDir}}
	if command == "" {
		config.Cmd[2], config.StopSignal, config.Volumes = entrypoint, "SIGINT", map[string]struct{}{dataDir: {}}
	}
	return writeArchive(tb, image, postgresLayer(tb), config)
}

func postgresLayer(tb testing.TB) []byte {
	tb.Helper()
	var buf bytes.Buffer
	w := tar.NewWriter(&buf)
	addFiles(tb, w, postgresFiles(tb))
	addFile(tb, w, "/etc/passwd", []byte("root:x:0:0::/:/bin/sh\npostgres:x:999:999::/tmp:/bin/sh\n"))
	for _, h := range []*tar.Header{{Name: dataDir[1:], Mode: 0o700, Uid: 999, Gid: 999}, {Name: "usr/share/zoneinfo", Mode: 0o755}} {
		h.Typeflag = tar.TypeDir
		must(tb, w.WriteHeader(h))
	}
	must(tb, w.Close())
	return buf.Bytes()
}

// postgresFiles returns the server's programs, with their libraries and data.
func postgresFiles(tb testing.TB) []string {
	tb.Helper()
	dir, files := PostgresDir(tb), map[string]bool{}
	for _, program := range []string{"bin/postgres", "bin/initdb", "bin/psql", "bin/pg_dump", "bin/pg_amcheck", "lib/plpgsql.so", "lib/dict_snowball.so", "lib/amcheck.so"} {
		for _, file := range withLibraries(tb, filepath.Join(dir, program)) {
			files[file] = true
		}
	}
	must(tb, filepath.WalkDir("/usr/share/postgresql/"+filepath.Base(dir), func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.Type().IsRegular() {
			files[path] = true
		}
		return err
	}))
	return slices.Sorted(maps.Keys(files))
}
