package boottest_test

import (
	"context"
	"regexp"
	"strconv"
	"sync"
	"testing"
	"time"
)

// visitor keeps requesting a site that runs pagetest.Counter, so each answer confirms a write.
type visitor struct {
	t       *testing.T
	cancel  context.CancelFunc
	running sync.WaitGroup

	counts []int
	failed int
	// longestGap is the longest time without a confirmed write.
	longestGap time.Duration
}

// startVisitor sends one request at a time, so that the counts are in the order of their writes.
func startVisitor(t *testing.T, request func(context.Context) (string, error)) *visitor {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	v := &visitor{t: t, cancel: cancel}
	v.running.Go(func() { v.visit(ctx, request) })
	t.Cleanup(v.running.Wait)
	return v
}

func (v *visitor) visit(ctx context.Context, request func(context.Context) (string, error)) {
	const (
		// More requests would take the processors from the emulated machines.
		rest = 2 * time.Second
		// A request may hang in a machine that restarts.
		patience = 30 * time.Second
	)
	counted := regexp.MustCompile(`visit (\d+)`)
	for confirmed := time.Now(); ctx.Err() == nil; {
		limited, cancel := context.WithTimeout(ctx, patience)
		out, _ := request(limited) // the page has no count after an error
		cancel()
		v.longestGap = max(v.longestGap, time.Since(confirmed))
		if found := counted.FindStringSubmatch(out); found != nil {
			count, _ := strconv.Atoi(found[1]) // these are digits
			v.counts, confirmed = append(v.counts, count), time.Now()
		} else if ctx.Err() == nil {
			v.failed++
		}
		select {
		case <-ctx.Done():
		case <-time.After(rest):
		}
	}
}

// stop returns the counts that the site has answered with. Failed requests are no error: the only database is down
// while its machine restarts.
func (v *visitor) stop() []int {
	v.t.Helper()
	v.cancel()
	v.running.Wait()
	v.t.Logf("%d requests were answered and %d failed; the longest time without an answer was %v", len(v.counts), v.failed, v.longestGap.Round(time.Second))
	if len(v.counts) == 0 {
		v.t.Error("the site has answered no request")
	}
	return v.counts
}
