package proxy

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// The most idle connections to one backend and to all, and how long they are kept.
	maxIdle    = 512
	maxAllIdle = 4096
	idleTime   = 30 * time.Second
	// freshTime is how long an idle connection is used for a request that can't be repeated. Servers close
	// idle connections after as little as two seconds, and a request that meets the close is lost.
	freshTime = time.Second
	// avoided is added to the load of a backend that could not be reached.
	avoided = 1 << 40
)

var errGone = errors.New("backend was removed")

// Backend is a port of a task.
type Backend struct {
	Address netip.AddrPort

	open    atomic.Int64 // requests, connections and sessions
	failed  atomic.Pointer[time.Time]
	gone    atomic.Bool
	allIdle *atomic.Int64
	// unanswered counts its requests until it has answered one, and waiting those of them that are open.
	unanswered, waiting atomic.Int64
	answered            atomic.Bool

	mu      sync.Mutex
	idle    []*upstreamConn // guarded by mu; the latest is last
	sweeper *time.Timer     // guarded by mu; not nil while there are idle connections
	h2c     *http.Transport // guarded by mu; nil until it is needed
}

// Release ends one use of the backend.
func (b *Backend) Release() {
	b.open.Add(-1)
	if b.gone.Load() {
		b.closeIdle()
	}
}

func (b *Backend) load() int64 {
	if failed := b.failed.Load(); failed != nil {
		if time.Since(*failed) < avoidTime {
			return b.open.Load() + avoided
		}
		b.failed.CompareAndSwap(failed, nil)
	}
	return b.open.Load()
}

func (b *Backend) avoid() { b.failed.Store(new(time.Now())) }

func (b *Backend) dial(ctx context.Context, patience time.Duration) (*net.TCPConn, error) {
	d := net.Dialer{Timeout: patience}
	c, err := d.DialTCP(ctx, "tcp", netip.AddrPort{}, b.Address)
	switch {
	case err != nil && ctx.Err() == nil:
		b.avoid()
	case err == nil && b.gone.Load():
		err = errors.Join(errGone, c.Close())
	case err == nil:
		b.failed.Store(nil)
		return c, nil
	}
	return nil, unsentError{err}
}

// take returns an idle connection that is still open, or nil.
func (b *Backend) take(serverName string, repeatable bool) *upstreamConn {
	for {
		c := b.pop(serverName, repeatable)
		if c == nil || c.quiet() {
			return c
		}
		_ = c.Close()
	}
}

func (b *Backend) pop(serverName string, repeatable bool) *upstreamConn {
	b.mu.Lock()
	defer b.mu.Unlock()
	last := len(b.idle) - 1
	for last >= 0 && b.idle[last].serverName != serverName { // a server may refuse another host than that of the handshake
		last--
	}
	if last < 0 || !repeatable && time.Since(b.idle[last].since) > freshTime {
		return nil
	}
	c := b.idle[last]
	b.idle = slices.Delete(b.idle, last, last+1)
	b.allIdle.Add(-1)
	return c
}

// put keeps a connection for the next request, or closes it.
func (b *Backend) put(c *upstreamConn) {
	c.since = time.Now()
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.gone.Load() || len(b.idle) >= maxIdle || b.allIdle.Load() >= maxAllIdle {
		_ = c.Close()
		return
	}
	b.idle = append(b.idle, c)
	b.allIdle.Add(1)
	if b.sweeper == nil {
		b.sweeper = time.AfterFunc(idleTime/4, b.sweep)
	}
}

func (b *Backend) sweep() {
	b.mu.Lock()
	defer b.mu.Unlock()
	old := 0
	for old < len(b.idle) && time.Since(b.idle[old].since) > idleTime {
		old++
	}
	b.closeOldest(old)
	if len(b.idle) == 0 {
		b.sweeper = nil
	} else {
		b.sweeper.Reset(idleTime / 4)
	}
}

func (b *Backend) closeIdle() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.closeOldest(len(b.idle))
	if b.h2c != nil {
		b.h2c.CloseIdleConnections()
	}
}

// closeOldest needs mu.
func (b *Backend) closeOldest(n int) {
	for _, c := range b.idle[:n] {
		_ = c.Close()
	}
	b.idle = slices.Delete(b.idle, 0, n)
	b.allIdle.Add(int64(-n))
}
