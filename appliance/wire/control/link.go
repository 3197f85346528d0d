package control

import (
	"crypto/tls"
	"crypto/x509"
	"math"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"skep/pki"
)

// anonymousLife is the longest life of a connection without a certificate.
const anonymousLife = 2 * time.Minute

// link is a TCP connection below its TLS. Closing it ends everything above it at once,
// without a TLS close message, which could block.
type link struct {
	net.Conn
	links *links
	// source is the address prefix that the connection is counted for.
	source netip.Prefix
	gone   atomic.Bool
	// awaitTurn, if not nil, is called by Read. It is set while nobody reads.
	awaitTurn func()
	hadTurn   bool
	// above is the TLS of a dialed connection. unjudged is set from the end of its handshake
	// to the first read.
	above    *tls.Conn
	unjudged atomic.Bool

	// The following fields are set once, by admit, after the handshake.

	// node and chain are from the peer's certificate; zero without one.
	node  pki.Node
	chain []*x509.Certificate
	proto string
	end   *time.Timer

	// class is the class that the peer was given.
	class atomic.Value
	// layer is the Raft layer that the connection belongs to; guarded by the links' mu.
	layer *layer
	// hello is the last header that passed the check.
	hello atomic.Pointer[greeting]
}

// greeting is a hello that passed the check of an identity.
type greeting struct {
	text string
	id   *Identity
}

// Class returns the class that the peer was given; Unknown before that.
func (l *link) Class() Class {
	c, _ := l.class.Load().(Class)
	return c
}

// linkOf returns the link below a TLS connection of this package.
func linkOf(c net.Conn) *link {
	if t, ok := c.(*tls.Conn); ok {
		if l, ok := t.NetConn().(*link); ok {
			return l
		}
	}
	return nil
}

// Close ends the connection. The TLS connection above it calls it, too.
func (l *link) Close() error {
	if !l.gone.CompareAndSwap(false, true) {
		return net.ErrClosed
	}
	l.links.drop(l)
	return l.Conn.Close()
}

// links are the open connections of a port or of a dialer.
type links struct {
	mu     sync.Mutex
	open   map[*link]struct{}
	closed bool
	// shaking and nameless count connections by their source: those in their
	// handshake and those without a certificate.
	shaking, nameless tally
}

func newLinks() *links {
	return &links{
		open:     map[*link]struct{}{},
		shaking:  tally{most: 1024, each: 128, by: map[netip.Prefix]int{}},
		nameless: tally{most: 256, each: 8, by: map[netip.Prefix]int{}},
	}
}

// tally counts connections by source. It is guarded by the links' mu.
type tally struct {
	all, most, each int
	by              map[netip.Prefix]int
}

// add counts a connection if there is room. A preferred one needs only room for its source.
func (t *tally) add(from netip.Prefix, preferred bool) bool {
	if !from.IsValid() {
		return true
	}
	if t.all >= t.most && !preferred || t.by[from] >= t.each {
		return false
	}
	t.all++
	t.by[from]++
	return true
}

func (t *tally) remove(from netip.Prefix) {
	if !from.IsValid() {
		return
	}
	t.all--
	if t.by[from]--; t.by[from] == 0 {
		delete(t.by, from)
	}
}

// source returns the prefix that an address is counted for: an IPv4 address itself, or the
// /64 of an IPv6 address.
func source(a net.Addr) netip.Prefix {
	tcp, ok := a.(*net.TCPAddr)
	if !ok {
		return netip.Prefix{}
	}
	ip := tcp.AddrPort().Addr().Unmap().WithZone("")
	bits := 32
	if ip.Is6() {
		bits = 64
	}
	p, err := ip.Prefix(bits)
	if err != nil {
		return netip.Prefix{}
	}
	return p
}

// add registers a connection before its handshake, and returns nil if there are too many.
// Outgoing connections have no source and are not counted.
func (s *links) add(c net.Conn, from netip.Prefix, preferred bool) *link {
	resendSoon(c)
	l := &link{Conn: c, links: s, source: from}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed || !s.shaking.add(l.source, preferred) {
		return nil
	}
	s.open[l] = struct{}{}
	return l
}

// admit registers the result of a connection's handshake. It returns false if there are too
// many connections without a certificate, or if this one was closed.
func (s *links) admit(l *link, n pki.Node, chain []*x509.Certificate, proto string, life time.Duration) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, ok := s.open[l]; !ok {
		return false
	}
	if n.ID == "" && !s.nameless.add(l.source, false) {
		return false
	}
	s.shaking.remove(l.source)
	l.node, l.chain, l.proto = n, chain, proto
	l.end = time.AfterFunc(life, func() { _ = l.Close() })
	return true
}

// lateLife is the life of a Raft connection with an expired certificate: after it, the
// managers may have new ones.
const lateLife = time.Minute

// lifetime returns how long a connection may last: until the first of its certificates
// expires.
func lifetime(proto string, certs ...*x509.Certificate) time.Duration {
	life := time.Duration(math.MaxInt64)
	for _, c := range certs {
		if c != nil {
			life = min(life, time.Until(c.NotAfter))
		}
	}
	if proto == protoRaft && life <= 0 {
		return lateLife
	}
	return life
}

func (s *links) drop(l *link) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, ok := s.open[l]; !ok {
		return
	}
	delete(s.open, l)
	switch {
	case l.end == nil:
		s.shaking.remove(l.source)
		return
	case l.node.ID == "":
		s.nameless.remove(l.source)
	}
	l.end.Stop()
}

// authorized returns the connections of nodes that have a class.
func (s *links) authorized() []*link {
	return s.all(func(l *link) bool { return l.end != nil && l.node.ID != "" && l.class.Load() != nil })
}

func (s *links) all(which func(*link) bool) []*link {
	s.mu.Lock()
	defer s.mu.Unlock()
	var all []*link
	for l := range s.open {
		if which(l) {
			all = append(all, l)
		}
	}
	return all
}

// closeAll closes all connections, and makes later calls of add fail.
func (s *links) closeAll() {
	s.mu.Lock()
	s.closed = true
	s.mu.Unlock()
	for _, l := range s.all(func(*link) bool { return true }) {
		_ = l.Close()
	}
}
