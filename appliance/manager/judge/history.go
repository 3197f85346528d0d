package judge

import (
	"cmp"
	"math"
	"net/netip"
	"slices"
	"time"

	"skep/admin/api"
)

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

// paths is a set of hashes that may seem to have more than was added: see [api.HTTPOutcomes].
type paths uint64

func (p paths) has(path uint16) bool { return p&(1<<(path%64)) != 0 }

// history is what all proxies remember of some tasks.
type history struct {
	// answers has the latest first. It lacks none that is younger than complete.
	answers  []answer
	complete time.Duration
	served   paths
	silent   bool
}

// outcomes are those of one service's tasks at each proxy.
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

func (h *history) add(o api.HTTPOutcomes) {
	h.silent = h.silent || o.Silent
	h.served |= paths(o.Served)
	n := min(o.Count, remembered)
	// The proxy of an earlier version has only the order. Tasks that run side by side get about the same
	// number of requests, so the latest n of each are of the same time.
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
		if i == n-1 && (n == remembered || !hasDetails) {
			h.complete = min(h.complete, a.age)
		}
	}
}

// within returns the answers of the last while.
func (h *history) within(while time.Duration) []answer {
	if i := slices.IndexFunc(h.answers, func(a answer) bool { return a.age > while }); i >= 0 {
		return h.answers[:i]
	}
	return h.answers
}

// servedWithin reports whether there was a good answer in the last while.
func (h *history) servedWithin(while time.Duration) bool {
	t := count(h.within(while))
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
