// Package rotationtest runs each rotation of a key or a certificate against a fault at each of its steps, in simulated
// time. Afterwards the user's keys must unlock the managers, and the swarm must recover by itself.
//
// The membership, the keystore, the control port with TLS, the CA, Raft and the API's handlers are the product's own.
// TCP, the Raft log's files and the user's HTTP connection are models. There is no UDP, and there are no tasks.
package rotationtest

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"maps"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"skep/store/needs"
	"skep/store/pace"
)

var (
	firstSeed = flag.Uint64("seed", 0, "the first seed; without -seeds, only this one is run")
	seedCount = flag.Uint64("seeds", 0, "the number of seeds")
	// The default is shorter than the times after which a CA rotation stops waiting for a node.
	patience  = flag.Duration("patience", 2*time.Minute, "the simulated time that the swarm may take for each thing that the user waits for")
	withTrace = flag.Bool("trace-all", false, "print the trace also of seeds that pass")
)

// result is what the summary needs of a seed.
type result struct {
	plan plan
	// failure is "" if the seed has passed.
	failure string
	// struckAt is the kind of step at which the fault struck. It is "" if the rotation had ended before.
	struckAt string
	// allSteps is the number of steps of a rotation that had ended before the fault.
	allSteps  int
	simulated time.Duration
}

func TestRotations_SurviveAFaultAtEachStep(t *testing.T) {
	// The nodes mostly wake each other, which takes much less processor time within one thread.
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	defer debug.SetGCPercent(debug.SetGCPercent(800))
	var results []*result
	first := cmp.Or(*firstSeed, 1)
	for seed := first; seed < first+seeds(); seed++ {
		r := &result{plan: newPlan(seed)}
		t.Run(r.plan.name(), func(t *testing.T) {
			results = append(results, r)
			runSeed(t, r)
		})
	}
	t.Log(summary(results))
	if uint64(len(results)) == seeds() && len(results) >= 40*len(rotations)*len(faults) {
		checkCoverage(t, results)
	}
}

func seeds() uint64 {
	switch {
	case *seedCount > 0:
		return *seedCount
	case *firstSeed > 0:
		return 1
	case needs.Short():
		return uint64(len(rotations))
	}
	return uint64(3 * len(rotations) * len(faults))
}

func runSeed(t *testing.T, r *result) {
	t.Helper()
	var advanced atomic.Bool
	defer watchClock(t, &advanced)()
	defer ignoreBlockedGoroutines()
	synctest.Test(t, func(t *testing.T) {
		go func() {
			for pace.Pause(t.Context(), time.Second) == nil {
				advanced.Store(true)
			}
		}()
		w := newWorld(t, r.plan, r)
		defer w.end()
		defer func() {
			r.simulated = time.Since(w.trace.began)
			if t.Failed() || *withTrace {
				t.Logf("%+v\n%s", r.plan, w.trace)
			}
		}()
		w.simulate()
	})
}

// ignoreBlockedGoroutines recovers from the panic with which a bubble reports goroutines that outlive it. Raft never
// answers some requests that were in progress at a failure of the disk. In the product, the process exits then.
func ignoreBlockedGoroutines() {
	if v := recover(); v != nil && !strings.Contains(fmt.Sprint(v), "main bubble goroutine has exited") {
		panic(v)
	}
}

// watchClock ends the tests if simulated time stands still, as it does while a goroutine waits for a sync.Mutex. The
// stacks show that goroutine: it is in the bubble, and not marked as durable.
func watchClock(t *testing.T, advanced *atomic.Bool) (stop func()) {
	t.Helper()
	ctx, stop := context.WithCancel(t.Context())
	go func() {
		for pace.Pause(ctx, 15*time.Second) == nil {
			if !advanced.Swap(false) && !hasWork() {
				debug.SetTraceback("all")
				panic("simulated time stands still in " + t.Name())
			}
		}
	}()
	return stop
}

// hasWork reports whether a goroutine besides the caller can run. On a busy machine it may wait long for a processor.
func hasWork() bool {
	counts := []metrics.Sample{{Name: "/sched/goroutines/runnable:goroutines"}, {Name: "/sched/goroutines/running:goroutines"}}
	metrics.Read(counts)
	return counts[0].Value.Uint64()+counts[1].Value.Uint64() > 1
}

// summary counts the seeds whose fault struck during the rotation, and the failures.
func summary(results []*result) string {
	var simulated time.Duration
	struck, steps, failures := map[string]int{}, map[string]int{}, map[string][]string{}
	for _, r := range results {
		simulated += r.simulated
		if r.struckAt != "" {
			struck[r.plan.Rotation.name+string(r.plan.Fault)]++
			steps[r.struckAt]++
		}
		if r.failure != "" {
			failures[r.failure] = append(failures[r.failure], r.plan.name())
		}
	}
	var b strings.Builder
	fmt.Fprintf(&b, "%d seeds in %v of simulated time\n%22s", len(results), simulated.Round(time.Second), "")
	for _, f := range faults {
		fmt.Fprintf(&b, "%14s", f)
	}
	for _, r := range rotations {
		fmt.Fprintf(&b, "\n%-22s", r)
		for _, f := range faults {
			fmt.Fprintf(&b, "%14d", struck[r.name+string(f)])
		}
	}
	for _, step := range slices.Sorted(maps.Keys(steps)) {
		fmt.Fprintf(&b, "\n%5d faults when a node %s", steps[step], step)
	}
	for _, reason := range slices.Sorted(maps.Keys(failures)) {
		fmt.Fprintf(&b, "\n%5d FAILED: %s: %s", len(failures[reason]), reason, strings.Join(failures[reason], " "))
	}
	return b.String()
}

// checkCoverage fails if a fault never met a rotation, or if the plans end before a rotation's last step.
func checkCoverage(t *testing.T, results []*result) {
	t.Helper()
	for _, rot := range rotations {
		ofRotation := slices.DeleteFunc(slices.Clone(results), func(r *result) bool { return r.plan.Rotation.name != rot.name })
		for _, f := range faults {
			if !slices.ContainsFunc(ofRotation, func(r *result) bool { return r.plan.Fault == f && r.struckAt != "" }) {
				t.Errorf("the fault %s never struck during the rotation %s", f, rot)
			}
		}
		if !slices.ContainsFunc(ofRotation, func(r *result) bool { return r.allSteps > 0 }) {
			t.Errorf("no plan reached the end of the rotation %s: increase its steps", rot)
		}
	}
}
