package boottest_test

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"skep/appliance/e2e/nodetest"
	"skep/appliance/e2e/nodetest/pagetest"
	"skep/store/needs"
)

// TestHandOver_UnderSystemd types poweroff on a Debian that has a PostgreSQL under writes.
func TestHandOver_UnderSystemd(t *testing.T) {
	needsVM(t)
	if *deb == "" {
		needs.Missing(t, "takes a package: make test-image FULL=1, or make packages and -args -deb $PWD/bin/skep_*.deb")
	}
	h := newHandOver(t)
	m := &debianMachine{dir: t.TempDir(), tap: h.swarm.PlugEmulated(t, "debian"), neighbour: h.manager}
	tool(t, "", "testdata/debian/disk.sh", m.dir, *deb, nodetest.Binary(t))
	m.switchOn(t, "first")
	m.until("", m.shell("true"))
	m.once("\nactive\n", m.shell("dpkg -i /new.deb && systemctl is-active skep"))
	m.once("joined|in the background", m.shell(fmt.Sprintf("skep swarm join --token %s %s || true", h.token, h.manager.Addr)))
	h.outlast(m.bootedMachine, "debian", func() {
		m.shutDown("poweroff")
		m.awaitEnd()
	})
}

// TestHandOver_OnTheImage presses the power button of a machine that has a PostgreSQL under writes.
func TestHandOver_OnTheImage(t *testing.T) {
	needsVM(t)
	h, dir, o := newHandOver(t), t.TempDir(), newOperator(t, port(t))
	file := o.save(fmt.Sprintf(`hostname: image
network: {interfaces: [{match: {name: eth0}, addresses: [10.77.0.21/24]}]}
swarm: {join: {token: %s, managers: ["%s:2377"]}}
`, h.token, h.manager.Addr))
	tool(t, dir, o.binary, "image", "write", imageFile(t, ".img.zst", "-cloud"), "disk.img", "--size", "4G", "--config", file)
	m := startPlugged(t, h.swarm.PlugEmulated(t, "image"), "52:54:00:00:00:21", dir, "first",
		"-m", "1024", "-drive", "if=virtio,format=raw,cache=unsafe,file="+dir+"/disk.img")
	h.outlast(m, "image", m.powerOff)
}

// handOver is three managers that are not emulated, with a PostgreSQL whose port is published.
type handOver struct {
	t       *testing.T
	swarm   *nodetest.Swarm
	manager *nodetest.Node
	cli     *nodetest.CLI
	// token lets a worker join, and bin has PostgreSQL's clients.
	token, bin string
}

const dbPassword = "only for tests"

func newHandOver(t *testing.T) *handOver {
	t.Helper()
	binary := nodetest.Binary(t)
	h := &handOver{t: t, swarm: nodetest.NewSwarm(t, binary, binary), bin: pagetest.PostgresDir(t) + "/bin/"}
	h.swarm.Form(t, "m1", "m2", "m3")
	h.manager = h.swarm.Node(t, "m1")
	h.cli = h.manager.CLI(t, binary)
	h.token = strings.TrimSpace(h.cli.Run("swarm", "join-token", "-q", "worker"))
	h.cli.Run("swarm", "update", "--dispatcher-heartbeat", "30s") // an emulated machine may be slow, but is not down
	const image = "127.0.0.1:1/postgres:17"
	h.cli.Run("load", "-q", "-i", pagetest.PostgresArchive(t, image, ""))
	password := t.TempDir() + "/password"
	if err := os.WriteFile(password, []byte(dbPassword), 0o600); err != nil {
		t.Fatal(err)
	}
	h.cli.Run("secret", "create", "password", password)
	h.cli.Run("volume", "create", "-d", "skep", "-o", "copies=1", "pg")
	h.cli.Run("service", "create", "-d", "--name", "db", "--no-resolve-image", "-p", "5432:5432", "--stop-grace-period", "1m",
		"--secret", "password", "-e", "POSTGRES_PASSWORD_FILE=/run/secrets/password", "--mount", "src=pg,dst=/var/lib/postgresql/data", image)
	return h
}

func (h *handOver) skep(args ...string) func(context.Context) (string, error) {
	return func(context.Context) (string, error) { return h.cli.Try(args...) }
}

func (h *handOver) client(program string, args ...string) func(context.Context) (string, error) {
	args = append(args, fmt.Sprintf("host=%s user=postgres dbname=postgres sslmode=disable connect_timeout=20", h.manager.Addr))
	return func(ctx context.Context) (string, error) {
		var out strings.Builder
		cmd := exec.CommandContext(ctx, h.bin+program, args...)
		cmd.Env = []string{"PGPASSWORD=" + dbPassword}
		cmd.Stdout, cmd.Stderr = &out, &out
		err := h.manager.DoInNetwork(cmd.Run)
		return out.String(), err
	}
}

func (h *handOver) sql(format string, args ...any) func(context.Context) (string, error) {
	return h.client("psql", "-XAtq", "-c", fmt.Sprintf(format, args...))
}

// outlast moves the database to an emulated machine, which end shuts down while a client writes. No sync is due
// meanwhile, so only the shutdown can save those writes.
func (h *handOver) outlast(m *bootedMachine, name string, end func()) {
	m.until(name+" +Ready", h.skep("node", "ls"))
	m.until("", h.sql("CREATE TABLE IF NOT EXISTS ledger (n int PRIMARY KEY)"))
	m.until("", h.skep("volume", "move", "pg", name))
	m.until("1", h.sql("SELECT 1"))
	h.cli.Run("volume", "update", "pg", "-o", "copies=2", "-o", "every=1h", "-o", "max_pause=1m", "-o", "failover=auto")
	m.until("pg +"+name+" .*ready to fail over", h.skep("volume", "ls"))

	var acknowledged atomic.Int64
	var writer sync.WaitGroup
	ctx, stop := context.WithCancel(h.t.Context())
	defer writer.Wait()
	defer stop()
	writer.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(50 * time.Millisecond) {
			if _, err := h.sql("INSERT INTO ledger VALUES (%d) ON CONFLICT DO NOTHING", acknowledged.Load()+1)(ctx); err == nil {
				acknowledged.Add(1)
			}
		}
	})
	m.until(`\d\d`, h.sql("SELECT count(*) FROM ledger"))
	end()
	before := acknowledged.Load()
	if !nodetest.Eventually(func() bool { return acknowledged.Load() > before }) {
		h.t.Fatalf("the database does not go on:\n%s", h.cli.Run("volume", "ls"))
	}
	m.once(fmt.Sprintf("^%d\n$", before), h.sql("SELECT count(*) FROM ledger WHERE n <= %d", before))
	m.once("", h.client("pg_amcheck", "--install-missing", "--heapallindexed", "--schema=public"))
}
