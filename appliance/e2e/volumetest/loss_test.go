package volumetest

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

	"skep/appliance/e2e/nodetest"
)

// The flags of BenchmarkVolumeLoss.
var (
	lossSize   = flag.Float64("loss-gigabytes", 5, "the size of the database whose lost writes are measured")
	lossPeriod = flag.Duration("loss-period", time.Minute, "how long its commits and the age of its copy are watched")
	lossCuts   = flag.Int("loss-cuts", 3, "how many power cuts it goes through")
)

// BenchmarkVolumeLoss measures what the database of BenchmarkVolumeDatabase loses with failover: auto and no other
// option, and what that costs.
func BenchmarkVolumeLoss(b *testing.B) {
	d := newLargeDatabase(b, *lossSize)
	d.limitDisks()
	stop := d.recordUpdates()
	d.measureCosts("alone", map[string]*nodetest.Node{"home": d.home(pg)}, func() { time.Sleep(*lossPeriod) })

	d.skep().Run("volume", "update", pg, "--rm", "copies", "-o", "failover=auto")
	home, standby := d.caughtUp()
	d.measureCosts("quick", map[string]*nodetest.Node{"home": home, "standby": standby}, func() { d.measureAge(standby) })

	var worst time.Duration
	for range *lossCuts {
		home, _ = d.caughtUp()
		d.manager = d.other("mgr", home)
		stop()
		d.db.connect(d.manager)
		stop = d.recordUpdates()
		worst = max(worst, d.lossOfPowerCut(home))
	}
	d.report(worst.Seconds(), "lost-s")
}

// recordUpdates is updateRows with a record in the table ledger for each commit.
func (d largeDatabase) recordUpdates() (stop func()) {
	const statement = "WITH u AS (UPDATE bulk SET n = %%[1]d WHERE id = (SELECT (random() * %d)::int)) INSERT INTO ledger VALUES (%%[1]d) RETURNING n;\n"
	stop = d.db.writeRecords(fmt.Sprintf(statement, d.rows))
	d.db.awaitMore(d.b)
	return stop
}

// caughtUp waits until the syncs have sent what was written during the first copy, and the standby has made its
// second copy of the files that change.
func (d largeDatabase) caughtUp() (home, standby *nodetest.Node) {
	for range 3 {
		d.awaitCopy(pg, time.Now())
	}
	v := d.ready()
	standby = d.node(v.Failover.To)
	for range 60 {
		_, before := standby.DiskTraffic(d.b)
		time.Sleep(5 * time.Second)
		if _, after := standby.DiskTraffic(d.b); after-before < 50<<20 {
			break
		}
	}
	return d.node(v.Home), standby
}

// measureCosts reports the commits while watch runs, and what the machines have used for each.
func (d largeDatabase) measureCosts(prefix string, roles map[string]*nodetest.Node, watch func()) {
	used := map[string]time.Duration{}
	for role, n := range roles {
		used[role] = n.ProcessorTime(d.b)
	}
	before, began := d.traffic(roles), time.Now()
	watch()
	d.reportCommits(prefix, began)
	commits := float64(len(d.db.times(began)))
	for counter, after := range d.traffic(roles) {
		d.report(float64(after-before[counter])/1e3/commits, prefix+"-"+counter+"-kB")
	}
	for role, n := range roles {
		d.report(100*(n.ProcessorTime(d.b)-used[role]).Seconds()/time.Since(began).Seconds(), prefix+"-"+role+"-cpu-%")
	}
}

// copyTime returns the snapshot time of a node's copy as it is on the disk. The swarm's record of it lags.
func copyTime(tb testing.TB, standby *nodetest.Node, volumeID string) time.Time {
	tb.Helper()
	var metadata struct{ Swarm struct{ Taken int64 } }
	text, err := os.ReadFile(standby.Path("data", "volumes", ".swarm", volumeID, "copy", "volume.json"))
	must(tb, err)
	must(tb, json.Unmarshal(text, &metadata))
	return time.Unix(0, metadata.Swarm.Taken)
}

// measureAge reports how old the copy gets, which is what a crash at any moment would lose.
func (d largeDatabase) measureAge(standby *nodetest.Node) {
	var ages []time.Duration
	syncs := map[time.Time]bool{}
	id := d.volumes()[pg].ID
	for began := time.Now(); time.Since(began) < *lossPeriod; time.Sleep(20 * time.Millisecond) {
		taken := copyTime(d.b, standby, id)
		syncs[taken] = true
		ages = append(ages, time.Since(taken))
	}
	slices.Sort(ages)
	d.report(ages[len(ages)/2].Seconds(), "median-age-s")
	d.report(ages[len(ages)*95/100].Seconds(), "p95-age-s")
	d.report(ages[len(ages)-1].Seconds(), "oldest-s")
	d.report(lossPeriod.Seconds()/float64(len(syncs)), "interval-s")
}

// lossOfPowerCut returns how long before the cut the first lost commit was acknowledged.
func (d largeDatabase) lossOfPowerCut(home *nodetest.Node) (lost time.Duration) {
	off := time.Now()
	home.FailDisk(d.b) // drops what was not synced
	home.RepairDisk(d.b)
	allowed := loss{from: d.awaitFailover(home).LostFrom, to: off.Add(time.Second)} // answers may still have been on their way
	if first := d.db.check(d.b, allowed, func() string { return d.db.query("SELECT n FROM ledger") }); !first.IsZero() {
		lost = off.Sub(first)
	}
	d.b.Logf("power cut of %s: the commits of %v are lost", home.Name, lost)
	home.Start(d.b)
	d.rejoin(home)
	d.limitDisks()
	return lost
}
