package appliance

import (
	"context"
	"math"
	"time"

	"golang.org/x/sync/semaphore"
)

// stopHoldLimit is how long a stop waits for work that holds it up.
const stopHoldLimit = 10 * time.Second

// stopHolds delays the node's stop for work that a client takes as done, although it only follows the response.
type stopHolds struct {
	// held has one unit taken by each piece of such work. A stop takes them all.
	held *semaphore.Weighted
}

func newStopHolds() stopHolds { return stopHolds{semaphore.NewWeighted(math.MaxInt64)} }

// hold delays a stop that has not begun yet, until release is called.
func (h stopHolds) hold() (release func()) {
	if !h.held.TryAcquire(1) {
		return func() {}
	}
	return func() { h.held.Release(1) }
}

// outlast returns a context that ends after ctx, once nothing holds up the stop.
func (h stopHolds) outlast(ctx context.Context) (context.Context, context.CancelFunc) {
	longer, cancel := context.WithCancel(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, func() {
		defer cancel()
		limit, end := context.WithTimeout(longer, stopHoldLimit)
		defer end()
		_ = h.held.Acquire(limit, math.MaxInt64) // the node stops in any case
	})
	return longer, func() { stop(); cancel() }
}
