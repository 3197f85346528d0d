package volumetest

import (
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"skep/admin/api"
	"skep/appliance/e2e/nodetest"
)

// BenchmarkVolumeSpace reports the disk space that a PostgreSQL with copies: 2 takes on three nodes with ext4, as a
// multiple of its size: at rest, and after a drain, a shutdown and a failover. Each machine returns afterwards.
func BenchmarkVolumeSpace(b *testing.B) {
	s := newServer(newRig(b), postgreSQL(b), 8<<30)
	s.ask(s.engine.client, fmt.Sprintf("CREATE TABLE bulk AS SELECT i, repeat('x', 1000) FROM generate_series(1, %d) i; CHECKPOINT;", 100_000 / *shrink))
	b.ReportMetric(s.settledSpace("at rest"), "rest-x")

	home := s.home("data")
	s.manager = s.other("mgr", home)
	s.docker().Run("node", "update", "--availability", "drain", home.Name)
	s.awaitOtherHome(home)
	s.docker().Run("node", "update", "--availability", "active", home.Name)
	b.ReportMetric(s.settledSpace("after a drain"), "drain-x")

	home = s.home("data")
	s.manager = s.other("mgr", home)
	home.ShutDown(b, "poweroff")
	s.awaitOtherHome(home)
	home.Start(b)
	b.ReportMetric(s.settledSpace("after a shutdown"), "shutdown-x")

	home = s.home("data")
	s.manager = s.other("mgr", home)
	home.PowerOff(b)
	s.awaitOtherHome(home)
	home.Start(b)
	s.awaitSetAside()
	b.ReportMetric(s.settledSpace("after a failover"), "failover-x")
}

// BenchmarkVolumeIdleSpace reports the disk space that two copies of files that do not change take on their nodes, as a
// multiple of their size.
func BenchmarkVolumeIdleSpace(b *testing.B) {
	b.ReportMetric(diskUsageWithCopies(b, max(10_000 / *shrink, 100)), "x")
}

func TestCopies_TakeExtraSpaceOnlyForFilesThatChange(t *testing.T) {
	if times := diskUsageWithCopies(t, 200); times < 2 || times > 2.2 {
		t.Errorf("two copies take %.2f times the size of the files", times)
	}
}

func TestEarlierStates_OfPostgreSQLOutlastAFailover(t *testing.T) {
	w := newStanding(t)
	w.skep().Run("volume", "update", pg, "-o", "every=2s", "-o", "max_loss=1m")
	w.db.run("pgbench", "--initialize", "--quiet", "--scale=3")
	for range 4 {
		w.db.run("pgbench", "--no-vacuum", "--transactions=20")
		w.awaitCopy(pg, time.Now())
	}
	home := w.node(w.ready().Home)
	w.manager = w.other("mgr", home)
	home.PowerOff(t)
	now := w.await(pg, "has left "+home.Name, func(v api.Volume) bool { return v.Home != home.Name }).Home
	w.db.query("UPDATE pgbench_accounts SET abalance = 1; CHECKPOINT")
	var state string
	if !nodetest.Eventually(func() bool {
		for row := range strings.Lines(w.skep().Run("volume", "ls", "--all")) {
			if f := strings.Fields(row); len(f) > 2 && f[1] == now && f[2] == "earlier" {
				state = w.Find(row, ` ([0-9a-f]{8}) `)
			}
		}
		return state != ""
	}) {
		t.Fatalf("%s has no earlier state", now)
	}
	w.skep().Run("volume", "promote", pg, "--data", state, "--yes")
	const sum = "SELECT (SELECT sum(abalance) FROM pgbench_accounts) = (SELECT sum(delta) FROM pgbench_history)"
	if got := strings.TrimSpace(w.db.query(sum)); got != "t" {
		t.Errorf("the accounts of the earlier state match its history: %s", got)
	}
}

// diskUsageWithCopies returns the space that all nodes take for each byte of a running service's files. The service also
// appends to a log next to them.
func diskUsageWithCopies(tb testing.TB, files int) float64 {
	tb.Helper()
	r := newRig(tb)
	r.Hardware = func(string) nodetest.Hardware { return nodetest.Hardware{FileSystem: "ext4", DiskBytes: 16 << 30} }
	r.form("m1", "w1")
	r.node("w1").CLI(tb, r.Docker).LoadBusybox()
	fill(tb, r.createVolume(), files, fileSize)
	r.docker().Run("service", "create", "-q", "--no-resolve-image", "--name", "app", "--mount", "src=bulk,dst=/bulk",
		"busybox", "sh", "-c", "while date >>/bulk/log; do sleep 1; done")
	r.skep().Run("volume", "update", "bulk", "-o", "copies=2", "-o", "every=2s")
	for range 3 { // The files are new, so the first syncs mirror them.
		r.awaitCopy("bulk", time.Now())
	}
	var total int64
	for _, n := range r.Nodes() {
		used := spaceByKind(n.Path("data", "volumes"))
		tb.Log(n.Name, used)
		for _, bytes := range used {
			total += bytes
		}
	}
	return float64(total) / float64(files*fileSize)
}

func (s server) awaitSetAside() {
	s.tb.Helper()
	if !nodetest.Eventually(func() bool { return strings.Contains(s.skep().Run("volume", "ls", "--all"), "set aside") }) {
		s.tb.Fatal("the former home's data is not set aside")
	}
}

// settledSpace returns the space of the volume in the swarm, without data that is set aside, as a multiple of its size. It
// first writes to the database, and waits for a few syncs, so that the standby has finished its work.
func (s server) settledSpace(when string) float64 {
	s.tb.Helper()
	s.awaitAnswer()
	s.ask(s.engine.client, "UPDATE counts SET n = n + 1 WHERE id < 100; CHECKPOINT;")
	for range 5 {
		s.awaitCopy("data", time.Now())
	}
	s.await("data", "is ready to fail over", func(v api.Volume) bool { return v.State == "ready to fail over" })
	used := map[string]int64{}
	for _, n := range s.Nodes()[1:] {
		for kind, bytes := range spaceByKind(n.Path("data", "volumes")) {
			used[n.Name+" "+kind] = bytes
		}
	}
	size := float64(used[s.home("data").Name+" home"])
	var total float64
	var parts []string
	for _, part := range slices.Sorted(maps.Keys(used)) {
		times := float64(used[part]) / size
		parts = append(parts, fmt.Sprintf("%s %.2f", part, times))
		if !strings.HasSuffix(part, "set aside") {
			total += times
		}
	}
	s.tb.Logf("%s, %.0f MB take %.2f times their size: %s", when, size/1e6, total, strings.Join(parts, ", "))
	return total
}

// spaceByKind returns the allocated bytes below a node's directory of volumes, by what they are for.
func spaceByKind(dir string) map[string]int64 {
	// The first part that a path contains decides.
	kinds := []struct{ part, kind string }{
		{"/earlier/", "earlier states"},
		{"/past-", "past"},
		{".sync/base/", "base"},
		{"/mirror", "mirror"},
		{"/.swarm/", "copy"},
		{".diverged-", "set aside"},
		{"/", "home"},
	}
	used, seen := map[string]int64{}, map[uint64]bool{}
	_ = filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
		if err != nil || info.IsDir() {
			return nil //nolint:nilerr // syncs continue, and remove their scratch files
		}
		stat := info.Sys().(*syscall.Stat_t)
		if !seen[stat.Ino] {
			seen[stat.Ino] = true
			i := slices.IndexFunc(kinds, func(k struct{ part, kind string }) bool { return strings.Contains(path[len(dir):], k.part) })
			used[kinds[i].kind] += stat.Blocks * 512
		}
		return nil
	})
	return used
}
