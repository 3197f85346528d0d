package overview

import (
	"context"
	"sync"
	"time"

	"skep/admin/problems"
)

// reportsInterval is the time between two requests for the nodes' reports.
const reportsInterval = 3 * time.Second

// Reports holds the nodes' reports for all clients, so that neither more clients nor more events
// cause more requests to the leader. The zero Reports is ready to use.
type Reports struct {
	mu   sync.Mutex
	at   time.Time        // guarded by mu
	last problems.Reports // guarded by mu
}

// Get returns the last reports, or new ones from request if those are old.
func (r *Reports) Get(ctx context.Context, request func(context.Context) problems.Reports) problems.Reports {
	r.mu.Lock()
	defer r.mu.Unlock()
	if time.Since(r.at) < reportsInterval {
		return r.last
	}
	reports := request(ctx)
	if ctx.Err() == nil { // else they say only that this client has gone
		r.last, r.at = reports, time.Now()
	}
	return reports
}
