// Package costtest measures the cost of a function by its memory allocations, which does not depend on the load of the
// machine. Tests that use it must not run in parallel with others.
package costtest

import (
	"runtime"
	"testing"

	"skep/store/needs"
)

// Of returns the number and the bytes of the allocations of f.
func Of(f func()) (count, bytes uint64) {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return after.Mallocs - before.Mallocs, after.TotalAlloc - before.TotalAlloc
}

// Linear fails the test if ten times the size n takes more than twelve times the allocations.
// prepare returns the work for a size.
func Linear(tb testing.TB, n int, prepare func(n int) func()) {
	tb.Helper()
	needs.NoRace(tb, "the detector changes what is allocated")
	const noise = 200 // of the runtime and of other goroutines
	prepare(n)()      // fills caches
	small, _ := Of(prepare(n))
	if large, _ := Of(prepare(10 * n)); large > 12*small+noise {
		tb.Errorf("a size of %d takes %d allocations, and one of %d takes %d", n, small, 10*n, large)
	}
}
