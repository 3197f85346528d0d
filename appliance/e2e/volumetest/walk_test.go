package volumetest

import (
	"strings"
	"testing"
	"time"

	"skep/admin/api"
	"skep/appliance/e2e/nodetest"
	"skep/appliance/e2e/nodetest/pagetest"
)

const pg = "shop_pg"

// loadedStack is the guide's database with a port for pgbench, and without failover. Its copies are so
// frequent that every step meets one.
const loadedStack = `services:
  db:
    image: postgres:17
    environment: {POSTGRES_PASSWORD_FILE: /run/secrets/db_password}
    secrets: [db_password]
    ports: ["5432:5432"]
    volumes: ["pg:/var/lib/postgresql/data"]
    stop_grace_period: 1m
secrets:
  db_password: {file: db_password.txt}
volumes:
  pg:
    driver: skep
    driver_opts: {copies: 2, every: 3s, backup: offsite}
`

// walk is the state of a reader of docs/database.md.
type walk struct {
	*page
	db       *database
	archive  string
	stopLoad func()
}

// TestWalk_KeepsADatabaseSafe types docs/database.md, with PostgreSQL under load.
func TestWalk_KeepsADatabaseSafe(t *testing.T) {
	w := &walk{page: openPage(newRig(t))}
	w.archive = pagetest.PostgresArchive(t, "postgres:17", "")
	w.CreateBucket("offsite.env")
	w.Turn("database.md")
	w.deploy()
	w.move()
	w.update()
	w.reboot()
	w.loseMachine()
	w.restore(w.loseSwarm())
	variables := w.Take("offsite.env")
	for range 2 {
		w.Shell(w.manager, variables+"; "+w.Take("check --read-data"))
	}
	if len(w.Left()) > 0 {
		t.Errorf("these commands of the page were not typed: %q", w.Left())
	}
}

// managers returns the nodes that run.
func (w *walk) managers() (all []*nodetest.Node) {
	for _, n := range w.Nodes() {
		if n.Running() {
			all = append(all, n)
		}
	}
	return all
}

func (w *walk) loadImage(n *nodetest.Node) { n.CLI(w.tb, w.Docker).Run("load", "-q", "-i", w.archive) }

// machine starts a new node that is in no swarm.
func (w *walk) machine(name string) *nodetest.Node {
	n := w.Add(w.tb, name, "")
	n.Start(w.tb)
	w.loadImage(n)
	return n
}

// join adds a new machine with the command that swarm join-token has printed.
func (w *walk) join(name, printed string) {
	w.Shell(w.machine(name), w.Find(printed, `((?:docker|skep) swarm join .*)`))
}

// well waits for a standby copy that is newer than the call, and until status reports nothing.
func (w *walk) well() {
	w.tb.Helper()
	now := time.Now()
	w.await(pg, "has a new copy", func(v api.Volume) bool { return v.Newest() != nil && v.Newest().Taken.After(now) })
	w.manager.AwaitWell(w.tb)
}

func (w *walk) deploy() {
	w.form("mgr1", "mgr2", "mgr3")
	for _, n := range w.managers() {
		w.loadImage(n)
	}
	w.Save("shop.yml", loadedStack)
	w.Save("db_password.txt", dbPassword)
	w.Shell(w.manager, "docker secret create offsite offsite.env; docker stack deploy --detach=false -c shop.yml shop; skep swarm backup enable offsite")
	w.db = newDatabase(w.rig, w.managers()...)
	w.db.query("CREATE TABLE IF NOT EXISTS ledger (n int PRIMARY KEY)")
	w.db.run("pgbench", "--initialize", "--quiet")
	w.stopLoad = w.db.load()
	w.db.verify(loss{})
	w.well()
	w.Find(w.next("volume ls"), `(shop_pg +mgr\d .* shop_db +mgr\d \(\d+s old\))`)
}

func (w *walk) move() {
	visited := []*nodetest.Node{w.home(pg)}
	from := visited[0].Name
	w.next("drain", from)
	w.await(pg, "has left the drained node", func(v api.Volume) bool { return v.Home != from })
	w.db.verify(loss{})
	w.next("active", from)
	to := w.other("mgr", append(visited, w.home(pg))...).Name
	w.Find(w.next("volume move", to), "(is on "+to+")")
	w.db.verify(loss{})
	w.well()
}

// update replaces the process of each node, which must not restart the database.
func (w *walk) update() {
	const started = "SELECT pg_postmaster_start_time()"
	before := w.db.query(started)
	for _, n := range w.managers() {
		n.Install(w.tb)
		w.manager.AwaitWell(w.tb)
	}
	w.db.verify(loss{})
	if after := w.db.query(started); after != before {
		w.tb.Errorf("the database ran since %s, and after the update since %s", before, after)
	}
	w.well()
}

func (w *walk) reboot() {
	home := w.home(pg)
	w.manager = w.other("mgr", home)
	w.next("--label-add skep.maintenance", home.Name)
	if docker := home.CLI(w.tb, w.Docker); !nodetest.Eventually(func() bool { return docker.Run("ps", "-q") == "" }) {
		w.tb.Fatal("the maintenance does not stop the database")
	}
	home.PowerOff(w.tb)
	w.manager.AwaitNamed(w.tb, home.Name)
	home.Start(w.tb)
	// As the page says, the maintenance may have ended automatically. Only then may the command fail.
	end := strings.Replace(w.Take("--label-rm skep.maintenance"), "mgr3", home.Name, 1)
	hasEnded := `test "$(skep node inspect -f '{{.Spec.Availability}} {{len .Spec.Labels}}' ` + home.Name + `)" = 'active 0'`
	w.Shell(w.manager, end+" || "+hasEnded)
	w.Shell(w.manager, hasEnded)
	w.db.verify(loss{})
	if now := w.home(pg); now != home {
		w.tb.Errorf("without failover, the maintenance of %s moved the volume to %s", home.Name, now.Name)
	}
	w.well()
}

func (w *walk) loseMachine() {
	home := w.home(pg)
	began := time.Now()
	w.well()
	home.PowerOff(w.tb)
	w.manager.AwaitNamed(w.tb, "volume shop_pg is on "+home.Name+", which is down")
	lost := time.Now()
	w.Find(w.next("skep status"), `(its newest copy is on mgr\d)`)
	taken := w.shown(w.Shell(w.manager, "skep volume promote "+pg))
	if taken.Before(began.Truncate(time.Second)) {
		w.tb.Errorf("the promoted copy is from %v, although there was one after %v", taken, began)
	}
	w.next("node demote", home.Name)
	w.next("node rm", home.Name)
	w.db.verify(loss{from: taken, to: lost})
	w.join("mgr7", w.docker().Run("swarm", "join-token", "manager"))
	w.well()
}

// loseSwarm makes backups, and destroys all machines. It returns when the backups began.
func (w *walk) loseSwarm() time.Time {
	began := time.Now()
	w.next("volume backup")
	w.next("backup now")
	w.db.awaitMore(w.tb)
	for _, n := range w.managers() {
		n.PowerOff(w.tb)
	}
	w.stopLoad()
	return began
}

func (w *walk) restore(backedUp time.Time) {
	lost := time.Now()
	w.manager = w.machine("mgr4")
	w.next("skep restore")
	w.manager.AwaitNamed(w.tb, "volume shop_pg ")
	w.next("node rm", strings.Fields(w.docker().Run("node", "ls", "--format", "{{if not .Self}}{{.Hostname}}{{end}}"))...)
	printed := w.next("join-token")
	w.join("mgr5", printed)
	w.join("mgr6", printed)
	w.manager.AwaitNamed(w.tb, "volume shop_pg ")
	taken := w.shown(w.next("volume restore"))
	if taken.Before(backedUp.Truncate(time.Second)) {
		w.tb.Errorf("the restored backup is from %v, although there was one after %v", taken, backedUp)
	}
	w.db.connect(w.managers()...)
	w.db.load()
	w.db.verify(loss{from: taken, to: lost})
	w.skep().Run("volume", "backup", pg) // the new swarm goes on in the same repositories
	w.skep().Run("swarm", "backup", "now", "offsite")
	w.well()
}
