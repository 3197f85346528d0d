package volumetest

import (
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"skep/admin/api"
	"skep/appliance/e2e/nodetest"
)

var patroniFaults = flag.Int("patroni-faults", 20, "how many power cuts, and how many partitions, BenchmarkPatroni injects")

// TestPatroni_FollowsItsPage types docs/postgres-ha.md under load, and does what the page says in words.
func TestPatroni_FollowsItsPage(t *testing.T) {
	p := newPatroni(t)
	p.awaitReplicas()
	p.Find(p.next("patronictl list"), `(Sync Standby)`)
	p.next("CREATE TABLE")
	p.db.query("INSERT INTO orders VALUES (1), (2), (3)")
	stopLoad := p.db.load()
	p.fallBehind()
	p.changeSetting()
	p.replaceMachine()
	stopLoad()
	p.db.connect(p.managers()...)
	stopLoad = p.db.load()
	p.drain()
	p.backUp()
	p.restoreOldReplica()
	p.cutAllPower()
	stopLoad()
	p.stage()
	p.emptyEtcd()
	p.goBack()
	p.changeReplicationPassword()
	p.changePassword()
	if logs := p.skep().Run("service", "logs", "--since", "10s", "store_postgres"); strings.Contains(logs, "ConnectionResetError") {
		t.Errorf("health checks fill the log:\n%s", logs)
	}
	if len(p.Left()) > 0 {
		t.Errorf("these commands of the page were not typed: %q", p.Left())
	}
}

func TestPatroni_LosesNoCommit(t *testing.T) {
	p := newPatroni(t)
	p.db.load()
	for i := range *failovers {
		p.cutPower(p.victim(i))
		p.partition(p.victim(i))
	}
}

// BenchmarkPatroni fails if an acknowledged commit is lost.
func BenchmarkPatroni(b *testing.B) {
	p := newPatroni(b)
	p.db.load()
	var cuts, partitions []time.Duration
	for i := range max(*patroniFaults / *shrink, 1) {
		cuts = append(cuts, p.cutPower(p.victim(i)))
		partitions = append(partitions, p.partition(p.victim(i)))
	}
	b.Logf("%d commits were acknowledged; pauses after power cuts: %v; after partitions: %v", len(p.db.times(time.Time{})), cuts, partitions)
	b.ReportMetric(slices.Max(cuts).Seconds(), "power-cut-s")
	b.ReportMetric(slices.Max(partitions).Seconds(), "partition-s")
}

// onReplica runs a query on one replica.
func (p *patroni) onReplica(slot, sql string) string {
	p.tb.Helper()
	return strings.TrimSpace(p.skep().Run("exec", "store_postgres."+slot, "psql", "-XAtc", sql))
}

// fallBehind shows that a standby which runs, but has not caught up, is unhealthy.
func (p *patroni) fallBehind() {
	slot := p.awaitReplicas()["Replica"]
	// Patroni would undo pg_wal_replay_pause().
	replayer := p.onReplica(slot, "SELECT pid FROM pg_stat_activity WHERE backend_type = 'startup'")
	signal := func(name string) {
		p.skep().Run("exec", "store_postgres."+slot, "sh", "-c", "kill -"+name+" "+replayer)
	}
	signal("STOP")
	p.db.query("CREATE TABLE ballast AS SELECT generate_series(1, 1000000)")
	p.manager.AwaitNamed(p.tb, "postgres-"+slot+" is neither the primary nor a standby that has caught up")
	signal("CONT")
	p.db.query("DROP TABLE ballast")
	p.awaitWell()
}

func (p *patroni) changeSetting() {
	text, err := os.ReadFile(patroniExample + "/postgres/patroni.yml")
	must(p.tb, err)
	p.Save("postgres/patroni.yml", string(text)+"    work_mem: 5MB\n")
	pause := p.outage(func() { p.Shell(p.manager, "skep stack deploy store; skep service update -q --force store_etcd") })
	p.tb.Logf("rolling updates: no commit for %v", pause)
	for _, slot := range p.awaitReplicas() {
		if got := p.onReplica(slot, "SHOW work_mem"); got != "5MB" {
			p.tb.Errorf("replica %s has work_mem %s", slot, got)
		}
	}
}

// volumeOn returns the volume that a service has on a node.
func (p *patroni) volumeOn(service, node string) string {
	p.tb.Helper()
	for name, v := range p.volumes() {
		if strings.HasPrefix(name, service+"-") && v.Home == node {
			return name
		}
	}
	p.tb.Fatalf("%s has no volume on %s: %v", service, node, p.volumes())
	return ""
}

// join adds a machine, which has none of the images.
func (p *patroni) join(name, role string) {
	n := p.Add(p.tb, name, "")
	n.Start(p.tb)
	p.Shell(n, p.Find(p.docker().Run("swarm", "join-token", role), `((?:docker|skep) swarm join .*)`))
}

func (p *patroni) replaceMachine() {
	lost := p.nodeOf("Leader")
	postgres, etcd := p.volumeOn("store_postgres", lost.Name), p.volumeOn("store_etcd", lost.Name)
	p.outage(func() { lost.PowerOff(p.tb) })
	p.manager.AwaitNamed(p.tb, "volume "+postgres+" ")
	p.join("mgr4", "manager")
	p.Shell(p.manager, strings.Replace(p.Take("promote --empty"), "store_postgres-2", postgres, 1))
	p.Shell(p.manager, strings.Replace(p.Take("promote --empty"), "store_etcd-3", etcd, 1))
	p.next("node demote", lost.Name)
	p.next("node rm", lost.Name)
	p.awaitWell()
	p.db.verify(loss{})
}

// awaitWell waits until all replicas of PostgreSQL and etcd are healthy.
func (p *patroni) awaitWell() {
	p.tb.Helper()
	p.awaitReplicas()
	if problems, _ := p.manager.AwaitProblems(nodetest.Timeout, func(all []string) bool { return len(all) == 0 }); len(problems) > 0 {
		p.tb.Fatalf("problems: %s\n%s", problems, p.logs())
	}
}

// drain drains the primary's node, at first without a node that could take its replicas.
func (p *patroni) drain() {
	n := p.nodeOf("Leader")
	moving := []string{p.volumeOn("store_postgres", n.Name), p.volumeOn("store_etcd", n.Name)}
	p.Shell(p.manager, "skep node update --availability drain "+n.Name)
	p.tb.Log(p.manager.AwaitNamed(p.tb, "max_replicas_per_node"))
	pause := p.outage(func() {
		p.join("wrk5", "worker")
		for _, name := range moving {
			p.await(name, "is on the new node", func(v api.Volume) bool { return v.Home == "wrk5" })
		}
		p.awaitWell()
	})
	p.tb.Logf("drain: no commit for %v", pause)
	p.Shell(p.manager, "skep node update --availability active "+n.Name)
}

func (p *patroni) backUp() {
	p.next("volume backup")
	p.Find(p.next("volume verify"), `(is verified)`)
	standby := "store_postgres-" + p.awaitReplicas()["Replica"]
	p.Find(p.Shell(p.manager, "skep volume backup "+standby+"; skep volume verify "+standby), `(is verified)`)
}

// restoreOldReplica gives a standby data for which the primary no longer has the WAL.
func (p *patroni) restoreOldReplica() {
	oldest := "SELECT min(name) FROM pg_ls_waldir() WHERE name ~ '^[0-9A-F]{24}$'"
	needed := p.db.query("SELECT pg_walfile_name(pg_current_wal_lsn())")
	for round := 0; p.db.query(oldest) <= needed; round++ {
		if round == 50 {
			p.tb.Fatalf("the primary keeps %s", needed)
		}
		p.db.query("SELECT pg_switch_wal(); CHECKPOINT")
		p.db.awaitMore(p.tb)
	}
	p.outage(func() {
		p.Shell(p.manager, "skep volume restore store_postgres-"+p.awaitReplicas()["Replica"])
		hasNoticed := func() bool {
			return strings.Contains(p.skep().Run("service", "logs", "store_postgres"), "copies its data again")
		}
		if !nodetest.Eventually(hasNoticed) { // the standby first watches itself for 40 seconds
			p.tb.Fatal(p.logs())
		}
		p.awaitReplicas()
	})
}

func (p *patroni) cutAllPower() {
	all := p.managers()
	p.outage(func() {
		p.switchOff(all...)
		for _, n := range all {
			n.Launch(p.tb)
		}
		for _, n := range all {
			n.AwaitReady(p.tb)
		}
		p.awaitReplicas()
	})
}

// stage starts a copy with passwords of its own, from backups of different ages. Only one has the fourth order.
func (p *patroni) stage() {
	p.db.query("INSERT INTO orders VALUES (4)")
	p.Shell(p.manager, "skep volume backup store_postgres-"+p.awaitReplicas()["Sync Standby"])
	p.next("mkdir staging")
	p.loadBaseImages()
	p.next("--from")
	p.Find(p.next("count(*)"), `(?m)^ +(4)\s*$`)
	for _, slot := range []string{"1", "2", "3"} {
		p.Find(p.Shell(p.manager, "skep exec staging_postgres."+slot+" psql -XAtc 'SELECT count(*) FROM orders'"), `(?m)^(4)\s*$`)
	}
	p.Shell(p.manager, "skep exec staging_postgres sql -c 'DELETE FROM orders'; skep stack rm staging")
	if got := p.db.query("SELECT count(*) FROM orders"); got != "4" {
		p.tb.Errorf("the source has %s orders", got)
	}
}

// emptyEtcd empties it under the running replicas, restarts them in turn, and later all at once. Old positions must not decide then.
func (p *patroni) emptyEtcd() {
	p.skep().Run("exec", "store_etcd", "etcdctl", "del", "--prefix", "/")
	p.awaitReplicas()
	p.skep().Run("service", "update", "-q", "--force", "store_postgres")
	before := p.db.query("CREATE TABLE later AS SELECT 1; SELECT count(*) FROM orders")
	p.Shell(p.manager, "skep service scale store_postgres=0; skep service scale -d store_postgres=3")
	p.awaitReplicas()
	if got := p.db.query("SELECT count(*) FROM orders, later"); got != before {
		p.tb.Errorf("got %s orders, want %s", got, before)
	}
}

// goBack undoes a dropped table in place.
func (p *patroni) goBack() {
	before := p.db.query("SELECT count(*) FROM orders")
	p.Shell(p.manager, "for n in 1 2 3; do skep volume backup store_postgres-$n; done")
	p.db.query("DROP TABLE orders")
	p.next("store_postgres=0")
	p.next("volume restore")
	p.next("etcdctl del")
	p.next("store_postgres=3")
	for _, slot := range p.awaitReplicas() {
		if got := p.onReplica(slot, "SELECT count(*) FROM orders"); got != before {
			p.tb.Errorf("replica %s has %s orders, want %s", slot, got, before)
		}
	}
}

// changeReplicationPassword makes replica 1 the primary, so that the update hands over to one with the old password.
func (p *patroni) changeReplicationPassword() {
	for attempt := 0; p.awaitReplicas()["Leader"] != "1"; attempt++ {
		if attempt == 5 {
			p.tb.Fatal(p.logs())
		}
		p.skep().Run("exec", "store_postgres", "patronictl", "failover", "--force", "--candidate", "postgres-1")
	}
	p.db.query("ALTER ROLE replicator PASSWORD 'another'")
	p.Save("replication_password.txt", "another\n")
	p.Shell(p.manager, "skep stack deploy store")
	p.awaitReplicas()
}

func (p *patroni) changePassword() {
	p.Shell(p.manager, "openssl rand -hex 16 >db_password.txt; skep stack deploy store; skep exec store_postgres sql -c 'INSERT INTO orders VALUES (5)'")
	out, err := p.Try(p.tb.Context(), fmt.Sprintf("PGPASSWORD='%s' %spsql -c 'SELECT 1' '%s'", dbPassword, p.db.bin, p.db.address))
	if err == nil || !strings.Contains(out, "password authentication failed") {
		p.tb.Errorf("with the old password: %v: %s", err, out)
	}
}
