package containers

import (
	"context"
	"runtime"
	"slices"
	"sync"
	"time"
)

// startPriority is that of a start in the queue.
type startPriority int

// The priorities: starts by users come before those of tasks and restarts, of which there
// may be hundreds when a node starts.
const (
	startedByUser startPriority = iota
	startedByNode
	priorities
)

// slowStart is how long a start counts as one of those that run at a time. One that takes
// longer waits for something else than the processor, such as a network.
const slowStart = 5 * time.Second

// startQueue lets a few containers be made at a time, by priority and then in the order of
// the requests. Hundreds at once would take as long in all, but each would run into its time
// limit before the first one runs.
type startQueue struct {
	mu      sync.Mutex
	free    int
	waiting [priorities][]chan struct{} // each is closed when the start may begin
}

// newStartQueue returns a queue with places in proportion to the processors.
func newStartQueue() *startQueue { return &startQueue{free: max(4, 2*runtime.GOMAXPROCS(0))} }

// Acquire waits until a start may begin. release lets the next one begin.
func (q *startQueue) Acquire(ctx context.Context, l startPriority) (release func(), err error) {
	q.mu.Lock()
	if q.free > 0 {
		q.free--
		q.mu.Unlock()
		return q.begin(), nil
	}
	mine := make(chan struct{})
	q.waiting[l] = append(q.waiting[l], mine)
	q.mu.Unlock()
	select {
	case <-mine:
		return q.begin(), nil
	case <-ctx.Done():
	}
	q.mu.Lock()
	i := slices.Index(q.waiting[l], mine)
	if i >= 0 {
		q.waiting[l] = slices.Delete(q.waiting[l], i, i+1)
	}
	q.mu.Unlock()
	if i < 0 { // the start was let begin at the same time
		q.next()
	}
	return nil, context.Cause(ctx)
}

// begin returns the function that lets the next start begin, which also happens after
// slowStart.
func (q *startQueue) begin() (release func()) {
	once := sync.OnceFunc(q.next)
	late := time.AfterFunc(slowStart, once)
	return func() {
		late.Stop()
		once()
	}
}

// next lets the next start begin.
func (q *startQueue) next() {
	q.mu.Lock()
	defer q.mu.Unlock()
	for l := range q.waiting {
		if len(q.waiting[l]) > 0 {
			close(q.waiting[l][0])
			q.waiting[l] = q.waiting[l][1:]
			return
		}
	}
	q.free++
}
