package judge

import (
	"fmt"
	"math/bits"
	"net/netip"

	"skep/admin/httpview"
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
type answers []map[netip.Addr]httpview.Outcomes

// tally counts requests, and those that got a status of 500 or above.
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

// compare returns why a new task has failed, or nothing, and whether it has had enough requests to pass.
func (all answers) compare(task netip.Addr, old []netip.Addr) (why string, passes bool) {
	own := all.of(task, task)
	// The worst old task counts. One that was stopped before a database went away has no errors.
	var worst tally
	for _, o := range old {
		if t := all.of(o, task); t.requests > 0 && t.share() >= worst.share() {
			worst = t
		}
	}
	worse := worst.requests > 0 && own.share() > 2*worst.share()+margin
	if worse && own.errors >= fewestErrors {
		return fmt.Sprintf("it answered %d of its last %d requests with a server error, and the old tasks at most %d of %d",
			own.errors, own.requests, worst.errors, worst.requests), false
	}
	return "", own.requests >= enoughRequests && !worse
}
