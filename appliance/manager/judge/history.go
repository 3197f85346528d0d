package judge

import (
	"cmp"
	"math"
	"net/netip"
	"slices"
	"time"

	"skep/admin/api"
)

// To judge a new task in a rolling update, the leader needs the outcomes of its latest requests, and those of the old
// tasks. Each node's HTTP proxy remembers only the requests that it has passed on itself ([api.HTTPOutcomes]). This
// file merges the reports of all proxies into one history, ordered by age.

const (
	// remembered is how many requests of a task one proxy remembers.
	remembered = 64
	forever    = time.Duration(math.MaxInt64)
)

// answer is the outcome of one request. path is a hash.
type answer struct {
	age    time.Duration
	path   uint16
	failed bool
}

// paths is a set of path hashes in 64 bits. Hashes can share a bit, so has may be true for a path that was never
// added.
type paths uint64

func (p paths) has(path uint16) bool { return p&(1<<(path%64)) != 0 }

// history is what all proxies remember of some tasks.
type history struct {
	// answers has the latest first.
	answers []answer
	// complete is the age up to which no answer is missing. A proxy may have forgotten older ones.
	complete time.Duration
	// served has the paths that the tasks have ever answered without an error.
	served paths
	// silent is set if a proxy has sent a task requests, and the task has never begun a response.
	silent bool
}

// outcomes has one map for each proxy, with the outcomes of one service's tasks by their addresses.
type outcomes []map[netip.Addr]api.HTTPOutcomes

func (all outcomes) historyOf(tasks ...netip.Addr) history {
	h := history{complete: forever}
	for _, proxy := range all {
		for _, task := range tasks {
			h.add(proxy[task])
		}
	}
	slices.SortStableFunc(h.answers, func(a, b answer) int { return cmp.Compare(a.age, b.age) })
	return h
}

// add adds one proxy's outcomes for one task.
func (h *history) add(o api.HTTPOutcomes) {
	h.silent = h.silent || o.Silent
	h.served |= paths(o.Served)
	n := min(o.Count, remembered)
	// A proxy of an earlier version reports no ages and paths, so the position stands in for the age. Tasks that run
	// side by side get about the same number of requests, so their latest n are from about the same time.
	hasDetails := len(o.Ages) >= n && len(o.Paths) >= n
	for i := range n {
		a := answer{age: time.Duration(i), failed: o.Failed&(1<<i) != 0}
		if hasDetails {
			a.age = time.Duration(o.Ages[i]) * time.Millisecond
			a.path = o.Paths[i]
		}
		if !a.failed {
			h.served |= 1 << (a.path % 64)
		}
		h.answers = append(h.answers, a)
		isOldest := i == n-1
		if isOldest && (n == remembered || !hasDetails) {
			h.complete = min(h.complete, a.age)
		}
	}
}

// within returns the answers that are at most window old.
func (h *history) within(window time.Duration) []answer {
	if i := slices.IndexFunc(h.answers, func(a answer) bool { return a.age > window }); i >= 0 {
		return h.answers[:i]
	}
	return h.answers
}

// servedWithin reports whether a good answer is at most window old.
func (h *history) servedWithin(window time.Duration) bool {
	t := count(h.within(window))
	return t.errors < t.requests
}

func count(answers []answer) (t tally) {
	for _, a := range answers {
		t.requests++
		if a.failed {
			t.errors++
		}
	}
	return t
}

// latestFailed reports whether there are answers, and the latest n of them have failed.
func latestFailed(answers []answer, n int) bool {
	t := count(answers[:min(n, len(answers))])
	return t.errors > 0 && t.errors == t.requests
}
