package proxy

import (
	"context"
	"errors"
	"net/http"
	"reflect"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

// A service whose task has to stop before the next one can start, as with a volume, has no task in between. The leader
// announces such a gap, and the proxy then holds the service's requests instead of failing them. A held request costs
// its header and a goroutine: its body stays unread.

// gap is one period in which a service has no task. All of its routes share it.
type gap struct {
	// deadline is when the proxy stops holding requests, even if the gap goes on.
	deadline time.Time
	held     atomic.Int64
}

// followGaps gives the routes their gaps. One that goes on keeps its deadline.
func followGaps(old, routes []route, deadline time.Time) {
	gaps := map[string]*gap{}
	for i := range old {
		if r := &old[i]; r.gap != nil {
			gaps[r.Service] = r.gap
		}
	}
	for i := range routes {
		r := &routes[i]
		if !r.InGap {
			continue
		}
		if gaps[r.Service] == nil {
			gaps[r.Service] = &gap{deadline: deadline}
		}
		r.gap = gaps[r.Service]
	}
}

func (r *route) holds() bool { return r.gap != nil && time.Now().Before(r.gap.deadline) }

// sendAcrossGap calls send, which sends out to a route. If the route is in a gap and no task has got the request, it
// waits and calls send again. It also returns the route in its latest form.
func (x *exchange) sendAcrossGap(ctx context.Context, r *route, out *UpstreamRequest, send func(*route) (*UpstreamResponse, error)) (*route, *UpstreamResponse, error) {
	for {
		resp, err := send(r)
		foundNoTask := errors.Is(err, ErrNoBackend) || errors.As(err, new(unsentError))
		if !foundNoTask || out.written {
			return r, resp, err
		}
		next := x.awaitChange(ctx, r)
		if next == nil {
			return r, nil, err
		}
		if !r.hasRulesOf(next) { // the request was admitted and rewritten under the old ones
			return next, nil, err
		}
		r = next
	}
}

// awaitChange returns a newer form of r that is worth another attempt, or nil. It waits for one while r holds requests.
func (x *exchange) awaitChange(ctx context.Context, r *route) *route {
	st := x.server.settled()
	next := st.formOf(r)
	if next == r {
		if !x.hold(ctx, r, st.replaced) {
			return nil
		}
		next = x.server.settled().formOf(r)
	}
	if next == nil {
		return nil
	}
	if gapHasEnded := r.InGap && !next.InGap; gapHasEnded || next.holds() {
		return next
	}
	return nil
}

// hold waits until replaced is closed. It returns false if the request may wait no longer, or its client has left.
func (x *exchange) hold(ctx context.Context, r *route, replaced <-chan struct{}) bool {
	if !r.holds() || x.server.crowded() {
		return false
	}
	defer r.gap.held.Add(-1)
	if r.gap.held.Add(1) > int64(x.server.limits.Held) {
		return false
	}
	began := time.Now()
	defer func() { x.held += time.Since(began) }()
	select {
	case <-replaced:
	case <-ctx.Done():
		return false
	case <-time.After(min(time.Until(r.gap.deadline), x.server.limits.Hold-x.held)):
		return false
	}
	// The server of HTTP/1 watches a connection only once the body has been read.
	if x.r.ProtoMajor == 1 && x.r.ContentLength != 0 && x.conn.hasHungUp() {
		x.log.Status = StatusGone
		panic(http.ErrAbortHandler)
	}
	return true
}

// settled returns the state after any [Server.Set] that is under way. Set empties a pool before it stores the state
// that tells why.
func (s *Server) settled() *state {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.state.Load()
}

// formOf returns the route of this state that continues r, or nil if r was removed.
func (st *state) formOf(r *route) *route {
	for i := range st.routes {
		if st.routes[i].pool == r.pool {
			return &st.routes[i]
		}
	}
	return nil
}

// hasRulesOf reports whether two forms of a route treat a request alike. The port is a matter of the backends.
func (r *route) hasRulesOf(other *route) bool {
	mine := r.Route.Route
	mine.Port = other.Port
	return reflect.DeepEqual(mine, other.Route.Route)
}

// hasHungUp reports whether the client has closed the connection, even if some of its bytes are unread.
func (c *conn) hasHungUp() bool {
	raw, err := c.SyscallConn()
	if err != nil {
		return true
	}
	polled := []unix.PollFd{{Events: unix.POLLRDHUP}}
	err = raw.Control(func(fd uintptr) {
		polled[0].Fd = int32(fd)
		_, _ = unix.Poll(polled, 0) // after an error there is no event
	})
	return err != nil || polled[0].Revents != 0
}
