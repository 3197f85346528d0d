package volumetest

import (
	"flag"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"skep/admin/api"
	"skep/appliance/e2e/nodetest"
	"skep/appliance/e2e/nodetest/pagetest"
	"skep/net/lease"
)

var failovers = flag.Int("failovers", 2, "how many power cuts, and how many partitions, PostgreSQL goes through")

// standing is a PostgreSQL on three managers that fails over as docs/failover.md says.
type standing struct {
	*walk
}

// newStanding deploys the page's stack. Only the first manager gets the image.
func newStanding(tb testing.TB) standing {
	tb.Helper()
	return newStandingOn(newRig(tb))
}

func newStandingOn(r *rig) standing {
	tb := r.tb
	tb.Helper()
	w := standing{&walk{page: &page{r, pagetest.Open(tb, "failover.md", r.outside, r.binary, r.Docker)}}}
	w.archive = pagetest.PostgresArchive(tb, w.Find(w.File("compose.yaml"), `image: (\S+)`), "")
	w.form("mgr1", "mgr2", "mgr3")
	w.loadImage(w.manager)
	// The test's clients are outside the swarm.
	w.Save("compose.yaml", strings.Replace(w.File("compose.yaml"), "  db:\n", "  db:\n    ports: [\"5432:5432\"]\n", 1))
	w.Save("db_password.txt", dbPassword)
	w.next("stack deploy")
	w.db = newDatabase(r, w.managers()...)
	w.db.query("CREATE TABLE IF NOT EXISTS ledger (n int PRIMARY KEY)")
	w.db.run("pgbench", "--initialize", "--quiet")
	return w
}

// ready returns the volume once it would fail over, with a copy that is newer than the call.
func (w standing) ready() api.Volume {
	w.tb.Helper()
	now := time.Now()
	w.db.query("SELECT txid_current()") // an idle database gets no sync for minutes
	w.awaitCopy(pg, now)
	return w.await(pg, "is ready to fail over", func(v api.Volume) bool { return v.State == "ready to fail over" })
}

// awaitFailover returns the failover from a node, once the database takes writes again.
func (w standing) awaitFailover(from *nodetest.Node) *api.Failover {
	w.tb.Helper()
	w.manager.AwaitNamed(w.tb, from.Name)
	v := w.await(pg, "has left "+from.Name, func(v api.Volume) bool { return v.Home != from.Name })
	w.db.query("SELECT 1")
	w.db.awaitMore(w.tb)
	w.manager.AwaitNamed(w.tb, "volume shop_pg has failed over from "+from.Name)
	if v.LastFailover == nil || v.Deposed != "" {
		w.tb.Fatalf("the volume is %+v", v)
	}
	return v.LastFailover
}

// rejoin waits until a former home has set its data aside, and removes that.
func (w standing) rejoin(n *nodetest.Node) {
	w.tb.Helper()
	docker, aside := n.CLI(w.tb, w.Docker), ""
	if !nodetest.Eventually(func() bool {
		aside = strings.TrimSpace(docker.Run("volume", "ls", "-q", "-f", "name="+pg+".diverged"))
		return aside != ""
	}) {
		w.tb.Fatalf("%s has not set its data aside", n.Name)
	}
	docker.Run("volume", "rm", aside)
}

// cutPower returns for how long no write was acknowledged.
func (w standing) cutPower() time.Duration {
	w.tb.Helper()
	v := w.ready()
	home := w.node(v.Home)
	w.manager = w.other("mgr", home)
	home.PowerOff(w.tb)
	off := time.Now()
	f := w.awaitFailover(home)
	settled := off.Add(time.Second) // answers may still have been on their way
	pause := w.db.times(settled)[0].Sub(off)
	if f.LostUntil.Sub(f.LostFrom) > v.Failover.MaxLoss {
		w.tb.Errorf("the failover has lost more than max_loss: %+v", f)
	}
	w.db.verify(loss{from: f.LostFrom, to: settled})
	home.Start(w.tb)
	w.rejoin(home)
	w.tb.Logf("power cut of %s: writes again after %v, with a copy of %v before", home.Name, pause, off.Sub(f.LostFrom))
	return pause
}

// avoidHome waits until the volume would fail over, and then sends commands and load only to the other managers.
func (w standing) avoidHome() (home *nodetest.Node, others []*nodetest.Node) {
	w.tb.Helper()
	home = w.node(w.ready().Home)
	others = slices.DeleteFunc(w.managers(), func(n *nodetest.Node) bool { return n == home })
	w.manager = others[0]
	w.stopLoad()
	w.db.connect(others...)
	w.stopLoad = w.db.load()
	return home, others
}

// partition cuts the home off from the other nodes, but not from a client, which continues writing there.
func (w standing) partition() {
	w.tb.Helper()
	home, others := w.avoidHome()
	behind := newDatabase(w.rig, home)
	behind.last = int(time.Now().Unix()%100_000+1000) * 10_000 // its numbers are not those of the other writer
	stop := behind.load()
	behind.awaitMore(w.tb)
	w.Partition(w.tb, []string{home.Name}, []string{others[0].Name, others[1].Name})
	cut := time.Now().Add(time.Second)
	f := w.awaitFailover(home)
	old, first := behind.times(cut), w.db.times(cut)[0]
	if len(old) == 0 || !old[len(old)-1].Before(first) || old[len(old)-1].After(f.Fenced.Add(time.Second)) {
		w.tb.Fatalf("the new home has acknowledged writes from %v, the old one was fenced at %v, and has acknowledged %v", first, f.Fenced, old)
	}
	stop()
	w.db.verify(loss{from: f.LostFrom, to: cut})
	w.Heal(w.tb)
	w.rejoin(home)
	w.stopLoad()
	w.db.connect(w.managers()...)
	w.stopLoad = w.db.load()
	w.tb.Logf("partition of %s: it wrote for %v more, and the new home %v after that", home.Name, old[len(old)-1].Sub(cut), first.Sub(old[len(old)-1]))
}

func TestFailover_PostgreSQLComesBackWithNobodyTyping(t *testing.T) {
	for name, fault := range map[string]func(standing){"power cuts": func(w standing) { w.cutPower() }, "partitions": standing.partition} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newStanding(t)
			w.stopLoad = w.db.load()
			w.ready()
			w.Find(w.next("volume ls"), `(ready to fail over)`)
			for range *failovers {
				fault(w)
			}
		})
	}
}

func TestFailover_AHealthyDatabaseGoesOn(t *testing.T) {
	t.Parallel()
	w := newStanding(t)
	w.stopLoad = w.db.load()
	const started = "SELECT pg_postmaster_start_time()"
	before := w.db.query(started)
	// outlast waits until writes are acknowledged after every promise from before the call has ended.
	outlast := func() {
		end := time.Now().Add(lease.Wait)
		if !nodetest.Eventually(func() bool { return len(w.db.times(end)) > 0 }) {
			t.Fatal("the database has stopped")
		}
	}
	w.ready()
	for _, n := range w.managers() {
		n.Install(t)
		w.ready()
	}
	all := w.managers()
	for _, n := range all { // no process is left, and so no quorum
		n.Kill(t)
	}
	outlast()
	for _, n := range all {
		n.Launch(t)
	}
	v := w.ready()
	home, standby := w.node(v.Home), w.node(v.Failover.To)
	third := w.other("mgr", home, standby)
	w.manager = home
	w.stopLoad()
	w.db.connect(home)
	w.stopLoad = w.db.load()
	standby.PowerOff(t)
	w.await(pg, "has no lease", func(v api.Volume) bool { return v.Failover.To == "" && v.Failover.NotReady != "" })
	third.PowerOff(t) // the home is alone, and nobody could take over
	outlast()
	w.db.verify(loss{})
	if after := w.db.query(started); after != before {
		t.Errorf("the database ran since %s, and then since %s", before, after)
	}
}

// BenchmarkVolumeFailover cuts the power of a home that is the leader, and of one that is not.
func BenchmarkVolumeFailover(b *testing.B) {
	w := newStanding(b)
	w.stopLoad = w.db.load()
	for _, metric := range []string{"leader-s", "follower-s"} {
		w.moveToManager(metric == "leader-s")
		b.ReportMetric(w.cutPower().Seconds(), metric)
	}
}

// BenchmarkVolumeReboot reboots a home that is the leader, and one that is not.
func BenchmarkVolumeReboot(b *testing.B) {
	r := newRig(b)
	r.Systemd = true
	w := newStandingOn(r)
	w.stopLoad = w.db.load()
	for _, metric := range []string{"leader-s", "follower-s"} {
		w.moveToManager(metric == "leader-s")
		b.ReportMetric(w.pauseOfReboot().Seconds(), metric)
	}
}

// moveToManager moves the volume to the leader, or to another manager.
func (w standing) moveToManager(leader bool) {
	w.tb.Helper()
	var to string
	for line := range strings.Lines(w.docker().Run("node", "ls", "--format", "{{.Hostname}} {{.ManagerStatus}}")) {
		if name, status, _ := strings.Cut(strings.TrimSpace(line), " "); (status == "Leader") == leader {
			to = name
		}
	}
	w.ready()
	w.skep().Run("volume", "move", pg, to)
}

// pauseOfReboot returns the longest time for which no write was acknowledged. The machine stays off until the database
// responds again, so the result does not depend on how fast it boots.
func (w standing) pauseOfReboot() time.Duration {
	w.tb.Helper()
	home, _ := w.avoidHome()
	began := time.Now()
	w.db.awaitMore(w.tb)
	home.ShutDown(w.tb, "reboot")
	w.db.awaitMore(w.tb)
	pause := longestGap(w.db.times(began))
	w.db.verify(loss{})
	w.manager.AwaitNamed(w.tb, home.Name)
	home.Start(w.tb)
	w.manager.AwaitWell(w.tb)
	return pause
}

// BenchmarkVolumeCommits runs pgbench with a sync every 10 s and without copies, in turns.
func BenchmarkVolumeCommits(b *testing.B) {
	w := newStanding(b)
	w.db.run("pgbench", "--initialize", "--quiet", "--scale="+strconv.Itoa(max(10 / *shrink, 1)))
	rates := map[string]float64{}
	const turns = 2
	length := 30 * time.Second / time.Duration(*shrink)
	for range turns {
		w.skep().Run("volume", "update", pg, "-o", "copies=2", "-o", "every=10s", "-o", "failover=auto")
		w.ready()
		rates["copied-tps"] += w.commits(length)
		w.skep().Run("volume", "update", pg, "--rm", "failover", "--rm", "every", "-o", "copies=1")
		rates["alone-tps"] += w.commits(length)
	}
	for metric, sum := range rates {
		b.ReportMetric(sum/turns, metric)
	}
}

// commits runs pgbench, and returns its commits a second.
func (w standing) commits(length time.Duration, options ...string) float64 {
	w.tb.Helper()
	out := w.db.run("pgbench", append(options, "--no-vacuum", "--client=4", "--time="+strconv.Itoa(max(int(length.Seconds()), 1)))...)
	rate, err := strconv.ParseFloat(w.Find(out, `tps = ([0-9.]+)`), 64)
	must(w.tb, err)
	return rate
}
