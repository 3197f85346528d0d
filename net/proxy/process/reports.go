package process

import (
	"context"
	"slices"
	"time"

	"skep/net/proxy"
)

// The proxy is a separate process that cannot write files, and that the node does not trust. This file has the node's
// side of two reports from it: the current problems, and the lines of the access log. Several proxies can run at once,
// because a replaced (retired) one first finishes its requests.

const (
	logInterval = 250 * time.Millisecond
	// lastFetches is the number of intervals that a retired proxy waits for its last lines to be fetched.
	lastFetches = 12
	// maxBatches bounds the fetches from one proxy in one interval.
	maxBatches  = 32
	maxTroubles = 100
)

// Troubles returns the failing routes and the refused connections that the proxy reported a few seconds ago. It does not
// block.
func (s *Supervisor) Troubles() proxy.Troubles {
	if t := s.troubles.Load(); t != nil && s.current.Load() != nil {
		return *t
	}
	return proxy.Troubles{}
}

// checked limits the size of a proxy's report, and makes its texts printable.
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

// Collect moves the lines of the access log from the proxies to a log, until ctx ends. While the node's process is not
// running, the proxies buffer them.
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

// logging returns the configured size of the log, and all running proxies. known is false if the node does not serve
// HTTP. It is then not told the size, and must not trim the log.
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
	const caughtUp = 64 << 10 // a smaller batch shows that the proxy has little left
	var written uint64
	last := false
	for i := 0; !in.older; i++ { // a proxy of an older version has no access log
		reply, err := in.call(context.WithoutCancel(ctx), &message{Kind: kindLog, After: written}, setTimeout)
		if err != nil || len(reply.Lines) == 0 || last { // Run deals with a proxy that fails
			return
		}
		to.Append(reply.Lines)
		written = reply.After
		last = len(reply.Lines) < caughtUp || i == maxBatches
	}
}
