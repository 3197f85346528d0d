package proxy

import (
	"net/netip"
	"runtime"
	"runtime/metrics"
	"sync"
	"sync/atomic"
	"time"
)

const (
	maxHeader = 32 << 10
	// spareFiles are kept for other services where a low limit of open files is reached first.
	spareFiles = 400
	// The limits of an HTTP/2 connection: its streams, and the bytes of bodies that it may send ahead.
	maxStreams       = 100
	connectionWindow = 1 << 20
	streamWindow     = 512 << 10
	// A client may be silent for one more [Limits.Stall] for each bytesPerStall of its response, up to maxStalls.
	bytesPerStall = 64 << 10
	maxStalls     = 5
)

// Limits bound what clients can take of a proxy. A client is an IPv4 address or a /64. The limits for
// one client don't apply to trusted proxies.
type Limits struct {
	Connections, ClientConnections int
	Requests, ClientRequests       int // at a time
	Sessions, ClientSessions       int // of UDP
	Held                           int // requests of one service that wait for the end of its gap
	// Memory is the number of bytes in use from which new connections and requests are refused. At
	// a third more, every connection that sends something is closed.
	Memory uint64
	// Files is the number of files that the process may open, or 0 if that is not known.
	Files int

	Header    time.Duration // for a handshake, and for the header of a request
	Idle      time.Duration // between two requests
	Stall     time.Duration // for a client to send or take the next piece of a body
	Login     time.Duration // that a password waits to be checked
	Authorize time.Duration // for the answer of forward authentication
	Hold      time.Duration // from the beginning of a gap, for its requests to wait
	// Session is how long a UDP session lasts without a datagram. One whose client has sent a single
	// datagram lasts a sixth of that.
	Session time.Duration
}

// DefaultLimits returns the limits of a node's proxy.
func DefaultLimits() Limits {
	return Limits{
		Connections: 20000, ClientConnections: 1000,
		Requests: 20000, ClientRequests: 2000,
		Sessions: 8192, ClientSessions: 1024,
		Held: 1000, Hold: 30 * time.Second,
		Memory: 400 << 20,
		Header: 10 * time.Second, Idle: 90 * time.Second, Stall: time.Minute, Login: 10 * time.Second,
		Session: time.Minute, Authorize: 30 * time.Second,
	}
}

// gate counts connections or sessions, overall and by client.
type gate struct {
	most, each int

	open atomic.Int64 // changed under mu

	mu      sync.Mutex
	clients map[netip.Addr]*client // guarded by mu
}

// client exists while it has a connection.
type client struct {
	key      netip.Addr
	open     int // guarded by the gate's mu
	requests atomic.Int64
	login    chan struct{} // full while one of its passwords is checked
}

func newGate(most, each int) *gate {
	return &gate{most: most, each: each, clients: map[netip.Addr]*client{}}
}

// clientKey returns the address that stands for all of a client's.
func clientKey(from netip.Addr) netip.Addr {
	if from.Is6() {
		return netip.PrefixFrom(from, 64).Masked().Addr()
	}
	return from
}

// enter returns the client, or nil and the reason for the refusal.
func (g *gate) enter(from netip.Addr, trusted bool) (*client, string) {
	from = clientKey(from)
	g.mu.Lock()
	defer g.mu.Unlock()
	c := g.clients[from]
	switch {
	case g.count() >= g.most:
		return nil, RefusedFull
	case c == nil:
		c = &client{key: from, login: make(chan struct{}, 1)}
		g.clients[from] = c
	case c.open >= g.each && !trusted:
		return nil, RefusedClient
	}
	g.open.Add(1)
	c.open++
	return c, ""
}

func (g *gate) leave(c *client) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.open.Add(-1)
	if c.open--; c.open == 0 {
		delete(g.clients, c.key)
	}
}

func (g *gate) count() int { return int(g.open.Load()) }

// crowded reports whether three quarters of the connections, the requests or the memory are in use,
// or nearly all files.
func (s *Server) crowded() bool {
	l := &s.limits
	// A connection with a request or a websocket has a second one, to its task.
	files := s.conns.count() + int(s.requests.Load()) + s.sessions.count()
	if l.Files > 0 && files > l.Files-min(l.Files/4, spareFiles) {
		return true
	}
	return s.conns.count() > l.Connections/4*3 || s.requests.Load() > int64(l.Requests/4*3) || s.memory.read() > l.Memory/4*3
}

// exceedsShare reports whether a service with so many running requests or relayed connections has to
// leave the last quarter of the proxy to the others.
func (s *Server) exceedsShare(running int64) bool {
	return running > int64(s.limits.Requests/40) && s.crowded()
}

// isShared reports whether c has more than one service.
func isShared(c *Config) bool {
	services := map[string]bool{}
	for i := range c.Routes {
		services[c.Routes[i].Service] = true
	}
	for i := range c.Relays {
		services[c.Relays[i].Service] = true
	}
	return len(services) > 1
}

// gaugeInterval is the least time between two measurements of memory.
const gaugeInterval = 20 * time.Millisecond

// gauge knows how much memory is in use. Counting connections is not enough: what one costs depends
// on what its client sends.
type gauge struct {
	limit      uint64
	started    time.Time
	next       atomic.Int64 // since started
	used       atomic.Uint64
	collecting atomic.Bool
}

func (g *gauge) tight() bool    { return g.read() > g.limit }
func (g *gauge) critical() bool { return g.read() > g.limit+g.limit/3 }

func (g *gauge) read() uint64 {
	now, next := time.Since(g.started), g.next.Load()
	if int64(now) >= next && g.next.CompareAndSwap(next, int64(now+gaugeInterval)) {
		g.measure()
	}
	return g.used.Load()
}

func (g *gauge) measure() {
	samples := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/memory/classes/heap/stacks:bytes"}}
	metrics.Read(samples)
	used := samples[0].Value.Uint64() + samples[1].Value.Uint64()
	g.used.Store(used)
	// Only a collection lowers the figure, and a proxy that refuses everything causes none.
	if used > g.limit && g.collecting.CompareAndSwap(false, true) {
		time.AfterFunc(time.Second/2, func() {
			runtime.GC()
			g.collecting.Store(false)
			g.measure()
		})
	}
}
