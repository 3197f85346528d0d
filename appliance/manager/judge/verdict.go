package judge

import (
	"fmt"
	"math/bits"
	"net/netip"
	"slices"

	"skep/admin/api"
)

const (
	// fewestErrors keeps a stray error from failing an update.
	fewestErrors = 5
	// margin is the share of errors by which a new task may exceed twice that of the old ones.
	margin = 0.1
	// enoughRequests is how many answers let the update go on to the next tasks.
	enoughRequests = 10
)

// answers are the outcomes of one service's tasks at each proxy.
type answers []map[netip.Addr]api.HTTPOutcomes

// tally counts requests, and those that have failed.
type tally struct{ requests, errors int }

func (t tally) share() float64 { return float64(t.errors) / float64(max(1, t.requests)) }

// of counts the latest requests of a task: at each proxy at most as many as like has had there. Tasks
// that run side by side get about the same number, so theirs are then of the same time.
func (all answers) of(task, like netip.Addr) (t tally) {
	for _, proxy := range all {
		n := min(proxy[task].Count, proxy[like].Count, 64)
		if n > 0 {
			t.requests += n
			t.errors += bits.OnesCount64(proxy[task].Failed << (64 - n))
		}
	}
	return t
}

// baseline returns the old task with the most errors. One that was stopped before a database went
// away has none.
func (all answers) baseline(task netip.Addr, old []netip.Addr) (worst tally) {
	for _, o := range old {
		t := all.of(o, task)
		if t.requests == 0 {
			t = all.of(o, o) // the visitors have gone over to other proxies
		}
		if t.requests > 0 && t.share() >= worst.share() {
			worst = t
		}
	}
	return worst
}

// silent reports whether a task has been sent requests, and no proxy has had a good answer.
func (all answers) silent(task netip.Addr) bool {
	own := all.of(task, task)
	waitedFor := func(proxy map[netip.Addr]api.HTTPOutcomes) bool { return proxy[task].Silent }
	return own.errors == own.requests && slices.ContainsFunc(all, waitedFor)
}

// finding is what the requests so far say of a new task.
type finding struct {
	own, old tally
	// worse is set if it has markedly more errors than the old tasks. silent is that of [answers.silent].
	worse, silent bool
}

func (all answers) compare(task netip.Addr, old []netip.Addr) finding {
	f := finding{own: all.of(task, task), old: all.baseline(task, old)}
	switch {
	case len(old) == 0: // nothing has run before that could be better
	case f.old.requests > 0:
		f.worse = f.own.share() > 2*f.old.share()+margin
	default: // the proxy that knew the old tasks may be gone
		f.worse = 2*f.own.errors > f.own.requests
	}
	// Old tasks that hang, too, share the cause, and waiting would keep a mended release from them.
	f.silent = len(old) > 0 && all.silent(task) && f.old.share() <= 0.5
	return f
}

func (f finding) fails() bool { return f.worse && f.own.errors >= fewestErrors }

func (f finding) String() string {
	return fmt.Sprintf("it answered %d of its last %d requests with a server error or not at all, and the old tasks at most %d of %d",
		f.own.errors, f.own.requests, f.old.errors, f.old.requests)
}
