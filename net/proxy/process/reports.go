package process

import (
	"context"
	"slices"
	"time"

	"skep/net/proxy"
)

const (
	logInterval = 250 * time.Millisecond
	// lastFetches is the number of intervals that a retired proxy waits for its last lines to be fetched.
	lastFetches = 12
	// maxBatches bounds the fetches from one proxy in one interval.
	maxBatches  = 32
	maxTroubles = 100
)

// Troubles returns what the proxy's visitors suffer, as of a few seconds ago. It does not block.
func (s *Supervisor) Troubles() proxy.Troubles {
	if t := s.troubles.Load(); t != nil && s.current.Load() != nil {
		return *t
	}
	return proxy.Troubles{}
}

// checked bounds what a proxy has said, and makes it printable.
func checked(t proxy.Troubles) *proxy.Troubles {
	t.Routes = t.Routes[:min(len(t.Routes), maxTroubles)]
	t.Refusals = t.Refusals[:min(len(t.Refusals), maxTroubles)]
	for i := range t.Routes {
		r := &t.Routes[i]
		r.Service, r.Name, r.Site, r.Cause = line(r.Service), line(r.Name), line(r.Site), line(r.Cause)
	}
	for i := range t.Refusals {
		r := &t.Refusals[i]
		r.Reason, r.Who = line(r.Reason), line(r.Who)
	}
	return &t
}

// AccessLog keeps the lines of the proxies.
type AccessLog interface {
	// Limit sets the most bytes to keep, and removes what exceeds them.
	Limit(size int64)
	Append(lines []byte)
}

// Collect moves the lines of the access log from the proxies to a log, until ctx ends. They wait in the
// proxies while no process of the node does that.
func (s *Supervisor) Collect(ctx context.Context, to AccessLog) error {
	for {
		size, known, all := s.logging()
		if known {
			to.Limit(size)
		}
		var next <-chan time.Time
		if size > 0 {
			for _, in := range all {
				in.collect(ctx, to)
			}
			next = time.After(logInterval)
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-s.logWake:
		case <-next:
		}
	}
}

// logging returns the size of the log, which only a node that serves HTTP is told, and the proxies.
func (s *Supervisor) logging() (size int64, known bool, all []*instance) {
	s.mu.Lock()
	defer s.mu.Unlock()
	all = slices.Clone(s.retired)
	if in := s.current.Load(); in != nil {
		all = append(all, in)
	}
	return s.config.LogSize, s.config.HTTP, all
}

// collect fetches a proxy's log lines in batches. Each call acknowledges the previous batch, and the proxy
// keeps its lines until then. The last call only acknowledges: its lines are fetched again next time.
func (in *instance) collect(ctx context.Context, to AccessLog) {
	const caughtUp = 64 << 10
	var written uint64
	for i, last := 0, false; !in.older; i++ {
		reply, err := in.call(context.WithoutCancel(ctx), &message{Kind: kindLog, After: written}, setTimeout)
		if err != nil || len(reply.Lines) == 0 || last { // Run deals with a proxy that fails
			return
		}
		to.Append(reply.Lines)
		written = reply.After
		last = len(reply.Lines) < caughtUp || i == maxBatches
	}
}
