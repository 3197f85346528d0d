package volumetest

import (
	"archive/tar"
	"bytes"
	"context"
	"io"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"

	"skep/appliance/nodetest"
	"skep/store/needs"
)

const (
	dbPassword = "only for tests"
	dataDir    = "/var/lib/postgresql/data"

	// entrypoint does what the page needs of the official image.
	entrypoint = `if [ ! -s "$PGDATA/PG_VERSION" ]; then
	initdb --data-checksums --no-locale --auth=scram-sha-256 --pwfile="$POSTGRES_PASSWORD_FILE"
	echo 'host all all all scram-sha-256' >>"$PGDATA/pg_hba.conf"
fi
exec postgres -c 'listen_addresses=*' -c unix_socket_directories=/tmp -c jit=off`

	// balanced is true if every transaction of pgbench is there in whole or not at all.
	balanced = `SELECT count(*) > 0 AND sum(delta) = ALL (VALUES ((SELECT sum(abalance) FROM pgbench_accounts)),
	((SELECT sum(tbalance) FROM pgbench_tellers)), ((SELECT sum(bbalance) FROM pgbench_branches))) FROM pgbench_history`
)

// postgresDir returns the directory of Debian's PostgreSQL.
func postgresDir(tb testing.TB) string {
	tb.Helper()
	found, _ := filepath.Glob("/usr/lib/postgresql/*/bin/initdb")
	if len(found) == 0 {
		needs.Extra(tb, "PostgreSQL is missing: run make test-volumes")
	}
	return filepath.Dir(filepath.Dir(found[len(found)-1]))
}

// postgresArchive returns the path of an archive with an image of this machine's PostgreSQL, whatever
// version its name has.
func postgresArchive(tb testing.TB, image string) string {
	tb.Helper()
	files := postgresLayer(tb)
	layer, err := tarball.LayerFromOpener(func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(files)), nil },
		tarball.WithCompressionLevel(0))
	must(tb, err)
	img, err := mutate.AppendLayers(nodetest.Busybox(tb), layer)
	must(tb, err)
	img, err = mutate.Config(img, v1.Config{
		User: "postgres", Cmd: []string{"sh", "-ec", entrypoint}, StopSignal: "SIGINT", Volumes: map[string]struct{}{dataDir: {}},
		Env: []string{"PATH=/bin:" + postgresDir(tb) + "/bin", "PGDATA=" + dataDir},
	})
	must(tb, err)
	tag, err := name.NewTag(image)
	must(tb, err)
	path := filepath.Join(tb.TempDir(), "postgres.tar")
	must(tb, tarball.WriteToFile(path, tag, img))
	return path
}

func postgresLayer(tb testing.TB) []byte {
	tb.Helper()
	var buf bytes.Buffer
	w := tar.NewWriter(&buf)
	add := func(path string, data []byte) {
		must(tb, w.WriteHeader(&tar.Header{Name: path[1:], Mode: 0o755, Size: int64(len(data))}))
		_, err := w.Write(data)
		must(tb, err)
	}
	for _, path := range postgresFiles(tb) {
		data, err := os.ReadFile(path)
		must(tb, err)
		add(path, data)
	}
	add("/etc/passwd", []byte("root:x:0:0::/:/bin/sh\npostgres:x:999:999::/tmp:/bin/sh\n"))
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
	dir, files := postgresDir(tb), map[string]bool{}
	for _, program := range []string{"bin/postgres", "bin/initdb", "lib/plpgsql.so", "lib/dict_snowball.so", "lib/amcheck.so"} {
		path := filepath.Join(dir, program)
		libraries, err := exec.Command("ldd", path).Output()
		must(tb, err)
		for _, file := range append(regexp.MustCompile(`/\S+`).FindAllString(string(libraries), -1), path) {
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

// database is the client of a PostgreSQL whose port a swarm publishes.
type database struct {
	*rig
	*ledger
	bin, address string
}

func newDatabase(r *rig, nodes ...*nodetest.Node) *database {
	d := &database{rig: r, ledger: newLedger(), bin: postgresDir(r.tb) + "/bin/"}
	d.connect(nodes...)
	return d
}

// connect chooses the nodes that clients try. The load must not be running.
func (d *database) connect(nodes ...*nodetest.Node) {
	var hosts []string
	for _, n := range nodes {
		hosts = append(hosts, n.Addr.String())
	}
	d.address = "host=" + strings.Join(hosts, ",") + " user=postgres dbname=postgres sslmode=disable connect_timeout=2" +
		" keepalives_idle=1 keepalives_interval=1 tcp_user_timeout=4000"
}

func (d *database) command(ctx context.Context, program string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, d.bin+program, append(args, d.address)...)
	cmd.Env = []string{"PGPASSWORD=" + dbPassword}
	return cmd
}

// run runs a client until it succeeds, and returns its output.
func (d *database) run(program string, args ...string) string {
	d.tb.Helper()
	var out, errs strings.Builder
	if !nodetest.Eventually(func() bool {
		out.Reset()
		errs.Reset()
		cmd := d.command(d.tb.Context(), program, args...)
		cmd.Stdout, cmd.Stderr = &out, &errs
		return d.outside.DoInNetwork(cmd.Run) == nil
	}) {
		d.tb.Fatalf("%s %q: %s%s\n%s", program, args, &out, &errs, d.docker().Run("service", "ps", "--no-trunc", "shop_db"))
	}
	return strings.TrimSpace(out.String())
}

func (d *database) query(sql string) string {
	d.tb.Helper()
	return d.run("psql", "-XAtq", "-c", sql)
}

// load runs pgbench and the ledger's writer until stop is called. Both connect again after an error.
func (d *database) load() (stop func()) {
	const pause = 200 * time.Millisecond
	stopBench := repeat(d.tb, pause, func(ctx context.Context) {
		_ = d.outside.DoInNetwork(d.command(ctx, "pgbench", "--no-vacuum", "--client=2", "--rate=100", "--time=3600").Run)
	})
	stopWriter := repeat(d.tb, pause, func(ctx context.Context) {
		cmd := d.command(ctx, "psql", "-XAtq", "-v", "ON_ERROR_STOP=1")
		in, _ := cmd.StdinPipe() // without a pipe, Start fails too
		out, _ := cmd.StdoutPipe()
		if d.outside.DoInNetwork(cmd.Start) == nil {
			d.write(in, out, "INSERT INTO ledger VALUES (%d) RETURNING n;\n") // psql prints it after the commit
			_ = in.Close()
			_ = cmd.Wait()
		}
	})
	return func() {
		stopBench()
		stopWriter()
	}
}

// verify fails unless the database takes writes, is consistent, and has lost no more than is allowed.
func (d *database) verify(allowed loss) {
	d.tb.Helper()
	d.query("SELECT 1")
	d.awaitMore(d.tb)
	d.check(d.tb, allowed, func() string { return d.query("SELECT n FROM ledger") })
	if got := d.query(balanced); got != "t" {
		d.tb.Fatalf("pgbench's balances do not add up: %q", got)
	}
	d.run("pg_amcheck", "--install-missing", "--heapallindexed", "--schema=public")
}
