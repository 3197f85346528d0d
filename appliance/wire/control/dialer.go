package control

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/containerd/errdefs"

	"skep/appliance/wire"
	"skep/pki"
	"skep/store/errkind"
)

const (
	// dialTime is the timeout for a connection and its handshake.
	dialTime = 5 * time.Second
	// pingAfter is how long a connection may be silent before a ping is sent: longer than the
	// usual time between two heartbeats. pingTime is the timeout for the answer.
	pingAfter = 5750 * time.Millisecond
	pingTime  = 5 * time.Second
	// workerIdleTime and managerIdleTime are how long a connection without requests stays open.
	// Every worker makes one now and then, and a manager cannot keep a connection for each. Both
	// are below the port's idleTime, so no request meets the port's close.
	workerIdleTime  = 2 * time.Second
	managerIdleTime = 2 * time.Minute
	// frameSize is the largest HTTP/2 frame between nodes. Each frame costs a switch of goroutines and a
	// flush, so small ones slow a transfer down. A connection keeps a buffer of the largest that it has read.
	frameSize = 128 << 10
	// connectionWindow limits the unread data of a connection. Once it is full, the streams that nobody reads hold up
	// all others, so it has room for 64 of them. net/http documents a limit of 4 MiB, but does not apply it:
	// TestStream_UnreadOnesDoNotHoldUpOthers fails if it ever does.
	connectionWindow = 64 << 20
)

// DialerConfig is what a dialer needs.
type DialerConfig struct {
	Identity func() *Identity
	// Resolve returns the address of a node's control port, host:port, or "" if it is not
	// known. It is called for peers without an address.
	Resolve func(nodeID string) string
	// Book returns the further addresses of managers. It may be nil.
	Book func() AddressBook
	// Dial makes connections; nil means real ones.
	Dial   dialFunc
	Logger *slog.Logger
}

type dialFunc = func(ctx context.Context, network, addr string) (net.Conn, error)

// Dialer calls managers' control ports. It keeps one h2 connection for each manager, made
// at first use and replaced when it breaks or the node's own certificate changes. Requests
// in progress on a replaced connection are completed. An unused one is closed.
type Dialer struct {
	cfg   DialerConfig
	links *links

	mu     sync.Mutex
	peers  map[wire.Peer]*peer
	closed bool
}

// peer is the connection to a manager.
type peer struct {
	// lock, of size 1, is held while the fields are used or a connection is made. It is a
	// channel because waiting for it can be cancelled.
	lock chan struct{}
	conn *http.ClientConn
	link *link
	leaf []byte // our own certificate there
}

// NewDialer returns a dialer.
func NewDialer(cfg DialerConfig) *Dialer {
	if cfg.Dial == nil {
		cfg.Dial = dialFromRoute
	}
	return &Dialer{cfg: cfg, links: newLinks(), peers: map[wire.Peer]*peer{}}
}

// Close ends all connections.
func (d *Dialer) Close() {
	d.mu.Lock()
	d.closed = true
	d.peers = nil
	d.mu.Unlock()
	d.links.closeAll()
}

// locate returns the address of a peer.
func (d *Dialer) locate(to wire.Peer) (string, error) {
	if to.Addr == "" && d.cfg.Resolve != nil {
		to.Addr = d.cfg.Resolve(to.NodeID)
	}
	if to.Addr == "" {
		return "", errkind.Errorf(errdefs.ErrUnavailable, "dial node %s: its address is not known", to.NodeID)
	}
	return to.Addr, nil
}

// connect makes an authenticated connection to node to, or to any manager if to is empty,
// at addr or, if that is empty, at the node's known address.
func (d *Dialer) connect(ctx context.Context, id *Identity, in *links, proto, to, addr string) (*tls.Conn, error) {
	addr, err := d.locate(wire.Peer{NodeID: to, Addr: addr})
	if err != nil {
		return nil, err
	}
	if id.own() == nil {
		return nil, errkind.Errorf(errdefs.ErrUnavailable, "dial %s: this node has no certificate", addr)
	}
	conn, err := d.shakeAny(ctx, in, wire.Peer{NodeID: to, Addr: addr}, id.clientTLS(proto, to))
	if err != nil {
		return nil, fmt.Errorf("dial %s: %w", addr, err)
	}
	cs := conn.ConnectionState()
	node, err := pki.Subject(cs.PeerCertificates[0]) // which the handshake has verified
	l := linkOf(conn)
	life := lifetime(proto, cs.PeerCertificates[0], id.Certificate.Leaf)
	if err == nil && !in.admit(l, node, cs.PeerCertificates, cs.NegotiatedProtocol, life) {
		err = errClosed
	}
	if err != nil {
		_ = l.Close()
		return nil, fmt.Errorf("dial %s: %w", addr, err)
	}
	return conn, nil
}

// Identify returns the manager of this swarm that listens at addr. It only completes the
// handshake. It accepts the same managers as Raft, because they must find each other to elect a leader.
func (i *Identity) Identify(ctx context.Context, addr string) (pki.Node, error) {
	own := newLinks()
	defer own.closeAll()
	cfg := i.clientTLS(protoH2, "")
	cfg.VerifyConnection = func(cs tls.ConnectionState) error { return i.verifyServer(cs.PeerCertificates, protoRaft, "") }
	conn, err := shake(ctx, new(net.Dialer).DialContext, own, addr, cfg)
	if err != nil {
		return pki.Node{}, fmt.Errorf("dial %s: %w", addr, err)
	}
	return pki.Subject(conn.ConnectionState().PeerCertificates[0])
}

// SwarmAt returns the ID of the swarm whose manager listens at addr, or "". The ID is not verified, so it is only for reports.
func SwarmAt(ctx context.Context, addr string) string {
	own := newLinks()
	defer own.closeAll()
	anonymous := &tls.Config{MinVersion: tls.VersionTLS13, NextProtos: []string{protoH2}, InsecureSkipVerify: true}
	conn, err := shake(ctx, new(net.Dialer).DialContext, own, addr, anonymous)
	if err != nil {
		return ""
	}
	n, _ := pki.Subject(conn.ConnectionState().PeerCertificates[0]) // then it is no node
	return n.Cluster
}

// shake connects and completes the TLS handshake.
func shake(ctx context.Context, dial dialFunc, in *links, addr string, cfg *tls.Config) (*tls.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, dialTime)
	defer cancel()
	raw, err := dialOf(ctx, dial)(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	l := in.add(raw, netip.Prefix{}, false)
	if l == nil {
		_ = raw.Close()
		return nil, errClosed
	}
	conn := tls.Client(l, cfg)
	if err := conn.HandshakeContext(ctx); err != nil {
		_ = l.Close()
		return nil, asUnready(err)
	}
	l.awaitVerdict(conn)
	return conn, nil
}

// speakH2 returns an h2 client on a connection.
func speakH2(ctx context.Context, conn *tls.Conn, idle time.Duration) (*http.ClientConn, error) {
	t := &http.Transport{
		DialTLSContext:     func(context.Context, string, string) (net.Conn, error) { return conn, nil },
		DisableCompression: true,
		IdleConnTimeout:    idle,
		Protocols:          new(http.Protocols),
		HTTP2: &http.HTTP2Config{
			MaxReadFrameSize:              frameSize,
			MaxReceiveBufferPerStream:     1 << 20,
			MaxReceiveBufferPerConnection: connectionWindow,
			SendPingTimeout:               pingAfter,
			PingTimeout:                   pingTime,
		},
	}
	t.Protocols.SetHTTP2(true)
	return t.NewClientConn(ctx, "https", "swarm-manager:443")
}

// peer returns the entry for the connection to a manager.
func (d *Dialer) peer(to wire.Peer) (*peer, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.closed {
		return nil, errClosed
	}
	p := d.peers[to]
	if p == nil {
		p = &peer{lock: make(chan struct{}, 1)}
		d.peers[to] = p
	}
	return p, nil
}

// reserve returns a connection on which one request is reserved, and the identity that the
// connection was made with.
func (d *Dialer) reserve(ctx context.Context, to wire.Peer) (*http.ClientConn, *link, *Identity, error) {
	addr, err := d.locate(to)
	if err != nil {
		return nil, nil, nil, err
	}
	to.Addr = addr
	p, err := d.peer(to)
	if err != nil {
		return nil, nil, nil, err
	}
	select {
	case p.lock <- struct{}{}:
	case <-ctx.Done():
		return nil, nil, nil, context.Cause(ctx)
	}
	defer func() { <-p.lock }()
	id := d.cfg.Identity()
	if p.conn != nil {
		if slices.Equal(p.leaf, id.own()) && p.conn.Reserve() == nil {
			return p.conn, p.link, id, nil
		}
		retire(p.conn) // broken, full, or of another certificate
		p.conn, p.link = nil, nil
	}
	conn, err := d.connect(ctx, id, d.links, protoH2, to.NodeID, to.Addr)
	if err != nil {
		return nil, nil, nil, err
	}
	cc, err := id.reserveH2(ctx, conn)
	if err != nil {
		return nil, nil, nil, err
	}
	p.conn, p.link, p.leaf = cc, linkOf(conn), id.own()
	return p.conn, p.link, id, nil
}

// reserveH2 is speakH2 with one request reserved. It closes conn after an error.
func (i *Identity) reserveH2(ctx context.Context, conn *tls.Conn) (*http.ClientConn, error) {
	idle := workerIdleTime
	if i.Class() == Manager {
		idle = managerIdleTime
	}
	cc, err := speakH2(ctx, conn, idle)
	if err == nil {
		err = cc.Reserve()
	}
	if err != nil {
		_ = linkOf(conn).Close()
		return nil, linkOf(conn).explain(fmt.Errorf("dial %s: %w", conn.RemoteAddr(), err))
	}
	return cc, nil
}

// retire closes a connection when its last request is done.
func retire(c *http.ClientConn) {
	c.SetStateHook(func(c *http.ClientConn) {
		if c.InFlight() == 0 {
			_ = c.Close()
		}
	})
	if c.InFlight() == 0 {
		_ = c.Close()
	}
}

// Do sends a request to a manager. An empty to.NodeID accepts any manager at to.Addr. The
// request's URL is the path of a route without the prefix of its class. A status of 300 or
// above becomes an error: [NotLeader], or one with the kind and text of the response. Do
// does not retry.
func (d *Dialer) Do(ctx context.Context, to wire.Peer, req *http.Request) (*http.Response, error) {
	resp, _, err := d.do(ctx, to, req)
	return resp, err
}

func (d *Dialer) do(ctx context.Context, to wire.Peer, req *http.Request) (*http.Response, *link, error) {
	conn, l, id, err := d.reserve(ctx, to)
	if err != nil {
		return nil, nil, err
	}
	resp, err := id.request(conn, l, to.NodeID, req.WithContext(ctx))
	return resp, l, err
}

// request sends a request, for which conn is reserved, to node to. l is below conn.
func (i *Identity) request(conn *http.ClientConn, l *link, to string, req *http.Request) (*http.Response, error) {
	err := address(req, i.Class().prefix())
	if err == nil {
		err = i.Hello(req.Header, to)
	}
	if err != nil {
		conn.Release()
		return nil, err
	}
	resp, err := roundTrip(conn, req)
	if err != nil && conn.Err() != nil {
		err = l.explain(err)
	}
	return resp, err
}

// address completes a request's URL.
func address(req *http.Request, prefix string) error {
	if prefix == "" {
		return errors.New("the node's certificate has no role")
	}
	u := *req.URL
	u.Scheme, u.Host, u.Path = "https", "swarm-manager", prefix+u.Path
	if u.RawPath != "" {
		u.RawPath = prefix + u.RawPath
	}
	req.URL = &u
	req.Header = req.Header.Clone()
	if req.Header == nil {
		req.Header = http.Header{}
	}
	return nil
}

// ErrUnanswered says that no response came to a request that may have been sent, so its
// effect is unknown. After any other error the request had no effect.
var ErrUnanswered = errors.New("no answer")

func roundTrip(conn *http.ClientConn, req *http.Request) (*http.Response, error) {
	resp, err := conn.RoundTrip(req)
	if err != nil {
		return nil, errkind.Errorf(errdefs.ErrUnavailable, "%s %s: %w: %w", req.Method, req.URL.Path, ErrUnanswered, err)
	}
	if err := refused(resp); err != nil {
		return nil, err
	}
	return resp, nil
}
