package volumetest

import (
	"context"
	"slices"
	"strconv"
	"testing"
	"time"

	"skep/appliance/e2e/nodetest"
)

// BenchmarkVolumeDefaultCopy measures what the copy that nobody asked for costs a PostgreSQL under pgbench. Short runs
// with and without it alternate, because the load of the machine drifts.
func BenchmarkVolumeDefaultCopy(b *testing.B) {
	r := newRig(b)
	r.Hardware = func(string) nodetest.Hardware { return nodetest.Hardware{FileSystem: "ext4", DiskBytes: 16 << 30} }
	w := newStandingOn(r)
	w.db.run("pgbench", "--initialize", "--quiet", "--scale="+strconv.Itoa(max(10 / *shrink, 1)))
	w.skep().Run("volume", "update", pg, "--rm", "failover")

	const pairs, length = 12, 4 * time.Second
	sums := map[bool]float64{}
	var ratios []float64
	for pair := range pairs {
		rates := map[bool]float64{}
		for _, copied := range []bool{pair%2 == 0, pair%2 != 0} {
			w.setDefaultCopy(copied)
			w.db.query("CHECKPOINT") // so that each run writes as many whole pages to its log
			rates[copied] = w.commits(length)
			sums[copied] += rates[copied]
		}
		ratios = append(ratios, rates[true]/rates[false])
	}
	slices.Sort(ratios)
	b.Logf("ratios of the pairs: %.2f", ratios)
	b.ReportMetric(sums[true]/pairs, "copied-tps")
	b.ReportMetric(sums[false]/pairs, "alone-tps")
	b.ReportMetric(ratios[0], "lowest-x")
	b.ReportMetric(ratios[pairs-1], "highest-x")
	b.ReportMetric(w.longestFreezeUnderLoad().Seconds(), "freeze-s")
}

// setDefaultCopy returns when the volume has a default copy that has just been synced, or has neither a copy nor a mirror.
func (w standing) setDefaultCopy(on bool) {
	w.tb.Helper()
	w.skep().Run("volume", "update", pg, "-o", "copies=1") // also because only an option that is set can be removed
	if on {
		w.skep().Run("volume", "update", pg, "--rm", "copies", "-o", "every=1s")
		w.awaitCopy(pg, time.Now())
		w.awaitCopy(pg, time.Now())
		w.skep().Run("volume", "update", pg, "--rm", "every")
		return
	}
	dir := w.node(w.volumes()[pg].Home).Path("data", "volumes")
	if !nodetest.Eventually(func() bool { return spaceByKind(dir)["mirror"] == 0 }) {
		w.tb.Fatal("the home keeps its mirror, and so may still trace writes")
	}
}

// longestFreezeUnderLoad watches some syncs of the default copy while pgbench runs.
func (w standing) longestFreezeUnderLoad() time.Duration {
	w.tb.Helper()
	w.setDefaultCopy(true)
	w.skep().Run("volume", "update", pg, "-o", "every=2s")
	defer repeat(w.tb, time.Millisecond, func(context.Context) { w.commits(5 * time.Second) })()
	return w.watchSyncs(pg, "shop_db", 10).longestFreeze()
}
