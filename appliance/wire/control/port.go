package control

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"

	"skep/appliance/wire"
	"skep/pki"
	"skep/store/pace"
)

const (
	// shakeTime is the timeout of a handshake, and of the hello after it.
	shakeTime = 5 * time.Second
	// idleTime is how long a connection without requests stays open.
	idleTime = 3 * time.Minute
	// reauthorizePause is the least time between two runs, for each 2000 connections: changes
	// may come much faster.
	reauthorizePause = 100 * time.Millisecond
	// reauthorizePeriod is how often connections are authorized again without a call of
	// Reauthorize: the Authorizer may depend on the time, and the node's own identity
	// changes, too.
	reauthorizePeriod = 10 * time.Second
	// acceptPause is the pause after a temporary error of Accept, such as too many files.
	acceptPause = 100 * time.Millisecond
)

// Config is what a port needs.
type Config struct {
	// Identity returns the node's current identity.
	Identity  func() *Identity
	Authorize Authorizer
	Routes    []Route
	// Sessions, if not nil, serves the sessions of nodes.
	Sessions *Sessions
	// Managers, if not nil, returns the managers. A busy port prefers their addresses.
	Managers func() []wire.Peer
	// Dialer connects to the other Raft members; only Layer needs it.
	Dialer *Dialer
	Logger *slog.Logger
}

// Port is a manager's control port.
type Port struct {
	cfg         Config
	muxes       map[Class]*http.ServeMux
	table       []Row
	links       *links
	reauthorize chan struct{}
	handshakes  handshakes
	reads       wire.Throttle

	mu    sync.Mutex
	layer *layer // the last that was made
}

// New returns a port, which Serve opens.
func New(cfg Config) (*Port, error) {
	muxes, table, err := route(cfg.Routes)
	if err != nil {
		return nil, fmt.Errorf("make control port: %w", err)
	}
	reads := wire.NewThrottle()
	return &Port{
		cfg: cfg, muxes: muxes, table: table, links: newLinks(), reauthorize: make(chan struct{}, 1),
		handshakes: handshakes{throttle: reads.Bulk()}, reads: reads,
	}, nil
}

// Table returns all routes.
func (p *Port) Table() []Row { return p.table }

// Reauthorize authorizes all open connections again, in the background, and closes those
// whose class has changed. It is cheap enough to be called after each change of a node.
func (p *Port) Reauthorize() {
	pace.Signal(p.reauthorize)
}

// Serve serves connections of ln until ctx ends, and then closes them all. It is called
// once.
func (p *Port) Serve(ctx context.Context, ln net.Listener) error {
	ctx, cancel := context.WithCancel(ctx)
	var all sync.WaitGroup
	defer all.Wait()
	defer p.links.closeAll()
	defer cancel()

	queues := map[Class]*queue{}
	for _, c := range []Class{Anonymous, Worker, Manager} {
		q := &queue{conns: make(chan net.Conn), done: ctx.Done(), addr: ln.Addr()}
		queues[c] = q
		all.Go(func() { p.serveClass(ctx, c, q) })
	}
	all.Go(func() { p.reauthorizeAll(ctx) })
	all.Go(func() {
		<-ctx.Done()
		_ = ln.Close()
	})
	for {
		conn, err := ln.Accept()
		switch {
		case ctx.Err() != nil:
			if err == nil {
				_ = conn.Close()
			}
			return nil
		case errors.Is(err, net.ErrClosed):
			return fmt.Errorf("accept on control port: %w", err)
		case err != nil:
			p.cfg.Logger.WarnContext(ctx, "accepting on the control port failed", "err", err)
			_ = pace.Pause(ctx, acceptPause) // the next round sees the end of ctx
			continue
		}
		l := p.accept(conn)
		if l == nil {
			_ = conn.Close()
			continue
		}
		all.Go(func() {
			session, err := p.welcome(ctx, l, queues)
			if err != nil {
				_ = l.Close()
				p.cfg.Logger.DebugContext(ctx, "refused a connection", "remote", conn.RemoteAddr().String(), "err", err)
			}
			if session != nil { // without the large stack of the handshake
				all.Go(func() { p.serveSession(ctx, session) })
			}
		})
	}
}

// welcome completes a connection's handshake. It returns an accepted session, and hands any
// other connection to Raft or to the server of its class.
func (p *Port) welcome(ctx context.Context, l *link, queues map[Class]*queue) (*tls.Conn, error) {
	sctx, cancel := context.WithTimeout(ctx, shakeTime)
	defer cancel()
	node := pki.Node{}
	conn := tls.Server(l, p.serverTLS(&node))
	if err := conn.HandshakeContext(sctx); err != nil {
		return nil, fmt.Errorf("TLS handshake: %w", err)
	}
	cs := conn.ConnectionState()
	life := anonymousLife
	if node.ID != "" {
		life = lifetime(cs.NegotiatedProtocol, cs.PeerCertificates[0])
	}
	if !p.links.admit(l, node, cs.PeerCertificates, cs.NegotiatedProtocol, life) {
		return nil, errors.New("too many connections without a certificate")
	}
	class := p.classify(l)
	if l.awaitTurn = p.reads.Wait; class == Manager {
		l.awaitTurn = nil
	}
	switch l.proto {
	case protoRaft:
		return nil, p.welcomeRaft(ctx, l, conn)
	case protoSession:
		return p.welcomeSession(conn, class)
	}
	if class == Unknown || class == Early || class == Removed {
		class = Anonymous // where the gate answers with the reason
	}
	select {
	case queues[class].conns <- conn:
		return nil, nil
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

// serverTLS returns the configuration for one connection. The handshake sets node to the
// peer.
func (p *Port) serverTLS(node *pki.Node) *tls.Config {
	id, protos := p.cfg.Identity(), []string{protoRaft, protoH2}
	if p.cfg.Sessions != nil {
		protos = []string{protoRaft, protoSession, protoH2}
	}
	return &tls.Config{
		MinVersion:             tls.VersionTLS13,
		NextProtos:             protos,
		SessionTicketsDisabled: true,
		// Go only requests the certificate; VerifyConnection does all of the verification.
		ClientAuth:   tls.RequestClientCert,
		Certificates: []tls.Certificate{*id.serving()},
		VerifyConnection: func(cs tls.ConnectionState) (err error) {
			if !slices.Contains(protos, cs.NegotiatedProtocol) {
				return errors.New("no protocol was agreed on")
			}
			if len(cs.PeerCertificates) == 0 {
				if cs.NegotiatedProtocol != protoH2 {
					return fmt.Errorf("%s without a certificate", cs.NegotiatedProtocol)
				}
				return nil
			}
			if *node, err = id.verify(cs.PeerCertificates, cs.NegotiatedProtocol); err != nil {
				return err
			}
			if cs.NegotiatedProtocol == protoRaft && p.cfg.Authorize(*node, true) != Manager {
				return fmt.Errorf("node %s is not allowed to open a Raft connection", node.ID)
			}
			return nil
		},
	}
}

// authorize returns the current class of a connection's peer.
func (p *Port) authorize(l *link) Class {
	if l.node.ID == "" {
		return Anonymous
	}
	return p.cfg.Authorize(l.node, l.proto == protoRaft)
}

// classify authorizes a connection for the first time. It does so again after the class is
// stored, so that a change in between is not missed.
func (p *Port) classify(l *link) Class {
	class := p.authorize(l)
	l.class.Store(class)
	if p.authorize(l) != class {
		return Unknown
	}
	return class
}

func (p *Port) reauthorizeAll(ctx context.Context) {
	trusted := p.cfg.Identity()
	period := time.NewTicker(reauthorizePeriod)
	defer period.Stop()
	for {
		select {
		case <-p.reauthorize:
		case <-period.C:
		case <-ctx.Done():
			return
		}
		id, all := p.cfg.Identity(), p.links.authorized()
		again := id.Cluster != trusted.Cluster || id.Epoch != trusted.Epoch
		verify := !id.trustsAll(trusted.Roots)
		for _, l := range all {
			lost := again || p.authorize(l) != l.Class()
			if !lost && verify {
				_, err := id.verify(l.chain, l.proto)
				lost = err != nil
			}
			if lost {
				p.cfg.Logger.InfoContext(ctx, "closed a connection that is no longer authorized", "node", l.node.ID, "remote", l.RemoteAddr().String())
				_ = l.Close()
			}
		}
		trusted = id
		if pace.Pause(ctx, reauthorizePause*time.Duration(1+len(all)/2000)) != nil {
			return
		}
	}
}

// serveClass runs the HTTP server of one class.
func (p *Port) serveClass(ctx context.Context, c Class, q *queue) {
	h2 := &http.HTTP2Config{
		MaxConcurrentStreams:          128,
		MaxReadFrameSize:              frameSize,
		MaxReceiveBufferPerStream:     256 << 10,
		MaxReceiveBufferPerConnection: connectionWindow,
		WriteByteTimeout:              sendTime,
	}
	s := &http.Server{
		Handler:           p.gate(c, p.muxes[c]),
		ReadHeaderTimeout: shakeTime,
		IdleTimeout:       idleTime,
		MaxHeaderBytes:    16 << 10,
		HTTP2:             h2,
		Protocols:         new(http.Protocols),
		ErrorLog:          slog.NewLogLogger(p.cfg.Logger.Handler(), slog.LevelWarn),
		BaseContext:       func(net.Listener) context.Context { return ctx },
		ConnContext: func(ctx context.Context, conn net.Conn) context.Context {
			return context.WithValue(ctx, linkKey{}, linkOf(conn))
		},
	}
	s.Protocols.SetHTTP2(true)
	switch c {
	case Anonymous:
		h2.MaxConcurrentStreams, h2.MaxReceiveBufferPerStream, h2.MaxReceiveBufferPerConnection = 4, 64<<10, 64<<10
		h2.MaxReadFrameSize = 16 << 10
		s.ReadTimeout, s.IdleTimeout = sendTime, 2*sendTime
	case Manager:
		h2.MaxConcurrentStreams, h2.MaxReceiveBufferPerStream = 1024, 1<<20
	default:
	}
	defer s.Close()
	// It returns when the queue ends.
	_ = s.Serve(q)
}

// queue is a listener for connections that were already accepted.
type queue struct {
	conns chan net.Conn
	done  <-chan struct{}
	addr  net.Addr
}

func (q *queue) Accept() (net.Conn, error) {
	select {
	case c := <-q.conns:
		return c, nil
	case <-q.done:
		return nil, net.ErrClosed
	}
}

func (q *queue) Close() error   { return nil }
func (q *queue) Addr() net.Addr { return q.addr }
