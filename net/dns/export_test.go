// SPDX-License-Identifier: Apache-2.0

package dns

import (
	"context"
	"net"
	"net/netip"
)

// Unexported names for tests.
var (
	Plan            = plan
	Reverse         = reverse
	Answers         = answers
	MaxAsking       = maxInFlight
	MaxAskingEach   = maxInFlightEach
	NextServerAfter = nextServerAfter
	AskTimeout      = forwardTimeout
	SlowFor         = slowFor
	MaxConnections  = maxConnections
	ErrBusy         = errBusy
	ErrSilent       = errSilent
	ErrNoUpstream   = errNoUpstream
	RefusesToAnswer = cannotAnswer
)

// Local answers packets as a client's sockets do, without sockets.
type Local struct {
	sockets sockets
	q       query
}

// NewLocal returns the view that c has of s.
func NewLocal(s State, c Client) *Local {
	r := New(Config{})
	r.Set(s)
	l := new(Local)
	l.sockets.server = &server{resolver: r}
	l.sockets.server.client.Store(c.clone())
	return l
}

// Answer returns the answer to a packet. forward is set if the query is to be forwarded.
func (l *Local) Answer(packet []byte, datagram bool) (reply []byte, forward bool) {
	return l.sockets.answerLocally(&l.q, packet, datagram)
}

// Shorten truncates a reply to the size that the query allows.
func Shorten(asked, reply []byte) []byte {
	var q query
	q.parse(asked)
	return q.shorten(reply)
}

// Forwarder forwards queries over connections that dial makes.
type Forwarder struct{ f *forwarder }

// NewForwarder makes one.
func NewForwarder(dial func(ctx context.Context, network string, server netip.AddrPort) (net.Conn, error)) *Forwarder {
	f := newForwarder()
	f.dial = func(ctx context.Context, network string, u upstream) (net.Conn, error) {
		return dial(ctx, network, u.server)
	}
	return &Forwarder{f}
}

// Ask forwards a query.
func (f *Forwarder) Ask(ctx context.Context, servers []netip.AddrPort, packet []byte, stream bool) ([]byte, error) {
	return f.f.forward(ctx, "", servers, packet, stream)
}

// HostUpstreams reads a resolv.conf whenever it is called.
func HostUpstreams(path string) func() []netip.AddrPort { return (&hostConfig{path: path}).upstreams }
