package proxy

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"
)

const (
	// maxAttempts is the most attempts for one request or connection.
	maxAttempts = 5
	// A backend has quickConnect to accept a connection if there is another to try, and else slowConnect.
	quickConnect = 500 * time.Millisecond
	slowConnect  = 5 * time.Second
	// avoidTime is how long a backend that could not be reached is chosen last.
	avoidTime = 5 * time.Second
)

// ErrNoBackend says that a pool is empty.
var ErrNoBackend = errors.New("no backend")

// BackendSet has all pools and backends. Its zero value is empty. Only one Change may be under way.
type BackendSet struct {
	pools    map[string]*ConnPool
	backends map[netip.AddrPort]*Backend
	idle     atomic.Int64 // connections
}

// BackendChange replaces the content of a Set.
type BackendChange struct {
	set      *BackendSet
	pools    map[string]*ConnPool
	backends map[netip.AddrPort]*Backend
}

// Change begins a change. Pools that it does not name are emptied.
func (s *BackendSet) Change() *BackendChange {
	return &BackendChange{set: s, pools: make(map[string]*ConnPool, len(s.pools)), backends: make(map[netip.AddrPort]*Backend, len(s.backends))}
}

// Pool gives a pool its backends. It stays the same pool, so requests that have found it earlier follow.
func (c *BackendChange) Pool(name string, addresses []netip.AddrPort) *ConnPool {
	for c.pools[name] != nil {
		name += "'"
	}
	p := c.set.pools[name]
	if p == nil {
		p = &ConnPool{}
	}
	backends := make([]*Backend, len(addresses))
	for i, a := range addresses {
		if c.backends[a] == nil {
			c.backends[a] = c.set.backends[a]
		}
		if c.backends[a] == nil {
			c.backends[a] = &Backend{Address: a, allIdle: &c.set.idle}
		}
		backends[i] = c.backends[a]
	}
	p.backends.Store(&backends)
	c.pools[name] = p
	return p
}

// Finish closes the idle connections of the backends that have left. They get no new request.
func (c *BackendChange) Finish() {
	for name, p := range c.set.pools {
		if c.pools[name] == nil {
			p.backends.Store(new([]*Backend))
		}
	}
	for a, b := range c.set.backends {
		if c.backends[a] == nil {
			b.gone.Store(true)
			b.closeIdle()
		}
	}
	c.set.pools, c.set.backends = c.pools, c.backends
}

// ConnPool is the backends of a route or a port. A nil Pool is empty.
type ConnPool struct {
	backends atomic.Pointer[[]*Backend]
	turn     atomic.Uint32
}

// choose takes the preferred backend, or else that with the fewest open requests, and returns the time
// that it has to connect.
func (p *ConnPool) choose(prefer netip.AddrPort, failed []*Backend) (best *Backend, patience time.Duration) {
	if p == nil {
		return nil, 0
	}
	all := *p.backends.Load()
	var least int64
	for i, start := 0, int(p.turn.Add(1)); i < len(all) && (best == nil || least > 0); i++ {
		b := all[(start+i)%len(all)]
		if load := b.load(); (best == nil || load < least) && !slices.Contains(failed, b) {
			best, least = b, load
		}
	}
	if best == nil {
		return nil, 0
	}
	for i := 0; prefer.IsValid() && i < len(all); i++ {
		if b := all[i]; b.Address == prefer && b.load() < avoided && !slices.Contains(failed, b) {
			best = b
		}
	}
	best.open.Add(1)
	if len(failed)+1 >= min(len(all), maxAttempts) || least >= avoided {
		return best, slowConnect
	}
	return best, quickConnect
}

// Silent returns the backends that have been sent requests, and have never begun a response.
func (p *ConnPool) Silent() (silent []netip.Addr) {
	const tries = 3 // a client or two may have left at once
	for _, b := range *p.backends.Load() {
		if !b.answered.Load() && (b.waiting.Load() > 0 || b.unanswered.Load() >= tries) {
			silent = append(silent, b.Address.Addr())
		}
	}
	return silent
}

// unsentError says that nothing has reached a backend, so that another one may be tried.
type unsentError struct{ error }

func (e unsentError) Unwrap() error { return e.error }

// try calls attempt for one backend after the other. After a success, the caller releases the backend.
func (p *ConnPool) try(ctx context.Context, prefer netip.AddrPort, attempt func(*Backend, time.Duration) error) (*Backend, error) {
	var failed []*Backend
	last := ErrNoBackend
	for range maxAttempts {
		b, patience := p.choose(prefer, failed)
		if b == nil {
			break
		}
		err := attempt(b, patience)
		if err == nil {
			return b, nil
		}
		b.Release()
		last = &AttemptError{Backend: b.Address, err: err}
		if ctx.Err() != nil || !errors.As(err, new(unsentError)) {
			break
		}
		failed = append(failed, b)
	}
	return nil, last
}

// DialTCP connects to a backend. The caller releases it when the connection has ended.
func (p *ConnPool) DialTCP(ctx context.Context) (c *net.TCPConn, b *Backend, err error) {
	b, err = p.try(ctx, netip.AddrPort{}, func(to *Backend, patience time.Duration) (err error) {
		c, err = to.dial(ctx, patience)
		return err
	})
	return c, b, err
}

// DialUDP is like [ConnPool.DialTCP]. It does not block.
func (p *ConnPool) DialUDP() (*net.UDPConn, *Backend, error) {
	b, _ := p.choose(netip.AddrPort{}, nil)
	if b == nil {
		return nil, nil, ErrNoBackend
	}
	c, err := net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(b.Address))
	if err != nil {
		b.Release()
		return nil, nil, err
	}
	return c, b, nil
}
