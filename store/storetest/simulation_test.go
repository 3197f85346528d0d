package storetest_test

import (
	"flag"
	"fmt"
	"runtime/debug"
	"testing"

	"skep/store/needs"
	"skep/store/storetest"
)

var (
	seeds = flag.Uint64("seeds", 200, "how many simulations to run")
	first = flag.Uint64("seed", 1, "the first seed")
	size  = flag.Int("size", 0, "how many members there are; 0 is three or five, by the seed")
)

// seedCount returns how many simulations run: with -short, only a few.
func seedCount() uint64 {
	if needs.Short() {
		return min(*seeds, 5)
	}
	return *seeds
}

// TestSimulation lets clients work on objects while members are cut off, crash
// and have bad disks. What the clients saw has an order, whatever they were
// told is true, no two members led at once, and all have the same state.
func TestSimulation(t *testing.T) {
	before := debug.SetGCPercent(1000) // which makes it a fifth faster
	t.Cleanup(func() { debug.SetGCPercent(before) })
	for seed := *first; seed < *first+seedCount(); seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			storetest.Simulate(t, seed, *size, storetest.Bug{}).Report(t)
		})
	}
}
