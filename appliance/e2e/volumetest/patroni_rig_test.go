package volumetest

import (
	"archive/tar"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"skep/appliance/e2e/nodetest"
)

const (
	patroniExample = "../../../docs/examples/postgres-ha"

	// officialPostgres has what the example inherits from the official image.
	officialPostgres = `FROM debian:trixie-slim
RUN install -d -o postgres -g postgres -m 1777 /var/lib/postgresql/data /var/run/postgresql
ENV PATH=/usr/local/bin:/usr/sbin:/usr/bin:/usr/lib/postgresql/17/bin LANG=C.UTF-8 PGDATA=/var/lib/postgresql/data
VOLUME /var/lib/postgresql/data
EXPOSE 5432
STOPSIGNAL SIGINT
ENTRYPOINT ["docker-entrypoint.sh"]
CMD ["postgres"]
`
)

// patroni is the stack of docs/postgres-ha.md on machines whose disks lose unsynced writes in a power cut.
type patroni struct {
	*page
	db *database
}

func newPatroni(tb testing.TB) *patroni {
	tb.Helper()
	r := newRig(tb)
	r.Hardware = func(string) nodetest.Hardware { return nodetest.Hardware{FileSystem: "ext4", DiskBytes: 16 << 30} }
	p := &patroni{page: openPage(r)}
	p.CreateBucket("offsite.env")
	p.Turn("postgres-ha.md")
	p.form("mgr1", "mgr2", "mgr3")
	p.Save("base/Dockerfile", officialPostgres)
	p.Shell(p.manager, "skep secret create offsite offsite.env")
	p.loadBaseImages()
	example := os.DirFS(patroniExample)
	must(tb, fs.WalkDir(example, ".", func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		text, err := fs.ReadFile(example, path)
		p.Save(path, string(text))
		return err
	}))
	p.Save("compose.override.yaml", `services: {db: {ports: ["5432:5432"]}}`) // the test's client is outside the swarm
	p.next(">db_password.txt")
	p.Save("db_password.txt", dbPassword+"\n")
	p.next(">replication_password.txt")
	p.next("stack deploy")
	p.db = newDatabase(r, p.managers()...)
	p.db.query("CREATE TABLE IF NOT EXISTS ledger (n int PRIMARY KEY)")
	p.db.run("pgbench", "--initialize", "--quiet")
	return p
}

// loadBaseImages lets the manager that gets the commands build the example.
func (p *patroni) loadBaseImages() {
	p.Shell(p.manager, "docker import -c 'ENV PATH=/usr/local/bin:/usr/sbin:/usr/bin' "+debianWithPatroni(p.tb)+
		" debian:trixie-slim; skep build -q -t postgres:17-trixie base")
}

// debianWithPatroni returns the path of an archive that stands in for the official images. The nodes reach no mirror, so
// it has the packages of the example's Dockerfiles already, and no sources. It lacks the JIT compiler, half of its size.
func debianWithPatroni(tb testing.TB) string {
	tb.Helper()
	path, err := exec.Command("../../../.ci/patroni").Output()
	must(tb, err)
	from, err := os.Open(strings.TrimSpace(string(path)))
	must(tb, err)
	defer from.Close()
	to, err := os.Create(filepath.Join(tb.TempDir(), "debian.tar"))
	must(tb, err)
	defer to.Close()
	unwanted := regexp.MustCompile(`^\./etc/apt/sources\.list$|libLLVM|libz3|llvmjit|/bitcode/|^\./var/lib/postgresql/17`)
	r, w := tar.NewReader(from), tar.NewWriter(to)
	for h, err := r.Next(); !errors.Is(err, io.EOF); h, err = r.Next() {
		must(tb, err)
		if !unwanted.MatchString(h.Name) {
			must(tb, w.WriteHeader(h))
			_, err = io.Copy(w, r)
			must(tb, err)
		}
	}
	must(tb, w.Close())
	return to.Name()
}

// managers returns the nodes that run.
func (p *patroni) managers() []*nodetest.Node { return (&walk{page: p.page}).managers() }

// awaitReplicas waits until Patroni and the swarm find nothing wrong. It returns the slots of the replicas by Patroni's
// word for their role.
func (p *patroni) awaitReplicas() (slots map[string]string) {
	p.tb.Helper()
	var out string
	if !nodetest.Eventually(func() bool {
		var members []struct{ Member, Role, State string }
		out, _ = p.Try(p.tb.Context(), "skep exec store_postgres patronictl list -f json </dev/null", "DOCKER_HOST="+p.manager.Host())
		slots = map[string]string{}
		if json.Unmarshal([]byte(out), &members) == nil {
			for _, m := range members {
				if m.Role == "Leader" && m.State == "running" || m.State == "streaming" {
					slots[m.Role] = strings.TrimPrefix(m.Member, "postgres-")
				}
			}
		}
		if len(slots) < 3 {
			time.Sleep(time.Second) // Python starts slowly, and the replicas need the processor
		}
		return len(slots) == 3
	}) {
		p.tb.Fatalf("the replicas are not well:\n%s\n%s", out, p.logs())
	}
	return slots
}

func (p *patroni) logs() string {
	const show = "skep status || true; skep stack ps --no-trunc store; for s in db etcd postgres; do skep service logs -t --tail 60 store_$s; done"
	out, _ := p.Try(p.tb.Context(), show, "DOCKER_HOST="+p.manager.Host())
	return out
}

// nodeOf returns the node of the replica with one of Patroni's roles, and sends further commands to another node.
func (p *patroni) nodeOf(role string) *nodetest.Node {
	p.tb.Helper()
	n := p.home("store_postgres-" + p.awaitReplicas()[role])
	p.manager = p.other("mgr", n)
	return n
}

// leader is nodeOf for the swarm's leader.
func (p *patroni) leader() *nodetest.Node {
	p.tb.Helper()
	p.awaitReplicas()
	n := p.node(p.Find(p.docker().Run("node", "ls", "--format", "{{.Hostname}} {{.ManagerStatus}}"), `(\S+) Leader`))
	p.manager = p.other("mgr", n)
	return n
}

// outage injects a fault, and returns the longest time without a commit. No acknowledged commit may be missing afterwards.
func (p *patroni) outage(fault func()) time.Duration {
	p.tb.Helper()
	began := time.Now()
	p.db.awaitMore(p.tb)
	fault()
	settled := time.Now().Add(time.Second) // responses may still have been on their way
	if !nodetest.Eventually(func() bool { return len(p.db.times(settled)) >= 10 }) {
		p.tb.Fatalf("nothing is committed any more:\n%s", p.logs())
	}
	pause := longestGap(p.db.times(began))
	p.db.verify(loss{})
	return pause
}

// switchOff cuts the power of machines at one instant, and drops what they have not synced.
func (p *patroni) switchOff(nodes ...*nodetest.Node) {
	for _, n := range nodes {
		n.Freeze(p.tb) // so that no program sees its disk fail
	}
	for _, n := range nodes {
		n.FailDisk(p.tb)
		n.RepairDisk(p.tb)
	}
}

// cutPower switches a machine off, and starts it again once the database works without it.
func (p *patroni) cutPower(n *nodetest.Node) time.Duration {
	p.tb.Helper()
	pause := p.outage(func() { p.switchOff(n) })
	p.tb.Logf("power cut of %s: no commit for %v", n.Name, pause)
	n.Start(p.tb)
	return pause
}

// partition cuts a node off from the others, but not from a second client, which keeps trying to commit there.
func (p *patroni) partition(n *nodetest.Node) time.Duration {
	p.tb.Helper()
	behind := newDatabase(p.rig, n)
	behind.last = int(time.Now().Unix()%100_000+1000) * 10_000 // its numbers are not those of the other writer
	stop := behind.writeRecords("INSERT INTO ledger VALUES (%d) RETURNING n;\n")
	behind.awaitMore(p.tb)
	third := p.other("mgr", n, p.manager)
	pause := p.outage(func() { p.Partition(p.tb, []string{n.Name}, []string{p.manager.Name, third.Name}) })
	p.tb.Logf("partition of %s: no commit for %v", n.Name, pause)
	p.Heal(p.tb)
	p.awaitReplicas()
	stop()
	behind.check(p.tb, loss{}, func() string { return p.db.query("SELECT n FROM ledger") })
	return pause
}

// victim returns the node that the i-th fault hits: in turn that of the primary, the swarm's leader and the synchronous standby.
func (p *patroni) victim(i int) *nodetest.Node {
	p.tb.Helper()
	switch i % 4 {
	case 1:
		return p.leader()
	case 3:
		return p.nodeOf("Sync Standby")
	}
	return p.nodeOf("Leader")
}
