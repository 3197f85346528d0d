package builder_test

import (
	"testing"
	"time"

	"skep/exec/images/catalog"
)

func TestPrune_FreesWhatWasReclaimableAlthoughTheCacheHadIt(t *testing.T) {
	b := newFixture(t)
	b.build(t, "Dockerfile", "FROM scratch\nCOPY . /")
	usage, _ := b.store.DiskUsage(t.Context())
	report, err := b.store.Prune(t.Context(), false, nil)
	if err != nil || usage.Reclaimable == 0 || int64(report.SpaceReclaimed) < usage.Reclaimable {
		t.Errorf("reclaimed %d of %d: %v", report.SpaceReclaimed, usage.Reclaimable, err)
	}
	for layer := range b.store.Layers().All() {
		t.Errorf("layer %s is left", layer)
	}
}

func TestBuilds_OfAnEarlierVersionAreKnownByTheCache(t *testing.T) {
	for _, inCache := range []bool{true, false} {
		b := newFixture(t)
		b.build(t, "Dockerfile", "FROM scratch\nCOPY . /")
		_ = b.store.Change(func(st *catalog.Catalog) error {
			for target, rec := range st.Images {
				rec.Built = nil
				st.Images[target] = rec
			}
			return nil
		})
		step := b.CacheUsage(t.Context())[0].CreatedAt
		err := b.store.RecogniseBuilds(func(created time.Time) bool { return inCache && created.Equal(step) })
		if got := b.store.Unused()[0].Derived; err != nil || got != inCache {
			t.Errorf("in the cache: %v; counts as built: %v, %v", inCache, got, err)
		}
	}
}
