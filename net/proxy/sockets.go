package proxy

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"skep/store/httpspec"
	"skep/store/pace"
)

// maxUnsent is the most bytes for a client that wait in the kernel without having been sent.
const maxUnsent = 16 << 10

// socket is a port that is being served.
type socket interface {
	retire()
	close()
}

// Listen serves a socket that is bound to a port, until a Config does not need the port. It does not
// take over the file.
func (s *Server) Listen(ctx context.Context, p Port, f *os.File) (err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var next socket
	if p.UDP {
		next, err = s.listenUDP(p, f)
	} else {
		next, err = s.listenTCP(ctx, p, f)
	}
	if err != nil {
		return fmt.Errorf("serve port %s: %w", p, err)
	}
	if old := s.sockets[p]; old != nil {
		old.close()
	}
	s.sockets[p] = next
	return nil
}

func (s *Server) closeSockets(needed map[Port]string) {
	for p, socket := range s.sockets {
		if _, ok := needed[p]; !ok {
			socket.close()
			delete(s.sockets, p)
		}
	}
}

type tcpSocket struct{ listener net.Listener }

func (t tcpSocket) retire() { t.close() }
func (t tcpSocket) close()  { _ = t.listener.Close() }

func (s *Server) listenTCP(ctx context.Context, p Port, f *os.File) (socket, error) {
	l, err := net.FileListener(f)
	if err != nil {
		return nil, err
	}
	go func() {
		for {
			c, err := l.Accept()
			if err == nil {
				s.admit(ctx, p, c.(*net.TCPConn))
				continue
			}
			if errors.Is(err, unix.EMFILE) || errors.Is(err, unix.ENFILE) {
				s.journal.turnAway(RefusedFiles, "")
			}
			if errors.Is(err, net.ErrClosed) || pace.Pause(ctx, 20*time.Millisecond) != nil {
				return
			}
		}
	}()
	return tcpSocket{l}, nil
}

// admit passes a new connection on, or resets it.
func (s *Server) admit(ctx context.Context, p Port, tcp *net.TCPConn) {
	st := s.state.Load()
	remote, _ := tcp.RemoteAddr().(*net.TCPAddr)
	c := &conn{TCPConn: tcp, server: s, peer: remote.AddrPort().Addr().Unmap().WithZone("")}
	web := st.http && p.IsWeb()
	c.secure = p.Number == httpspec.PortHTTPS
	c.ofBalancer = web && contains(st.balancers, c.peer)
	switch {
	case !s.count(c):
	case !web:
		go s.relayTCP(ctx, st.relays[p], c)
	case c.ofBalancer:
		go s.admitBalanced(ctx, c)
	default:
		s.serveWeb(c)
	}
}

// count counts a connection as one of its peer, or resets it.
func (s *Server) count(c *conn) bool {
	var refusal string
	if c.client, refusal = s.enter(s.conns, c.peer, c.ofBalancer); c.client == nil {
		s.journal.turnAway(refusal, c.peer.String())
		reset(c.TCPConn)
	}
	return c.client != nil
}

func (s *Server) serveWeb(c *conn) {
	// Otherwise a write returns only when a third of a buffer of megabytes is free, and a slow client
	// seems to have stalled.
	if raw, err := c.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { _ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, maxUnsent) })
	}
	if c.secure {
		s.accepted.put(tls.Server(c, s.tls))
	} else {
		s.accepted.put(c)
	}
}

func (s *Server) enter(g *gate, from netip.Addr, balancer bool) (*client, string) {
	if s.memory.tight() {
		return nil, RefusedMemory
	}
	return g.enter(from, balancer || contains(s.state.Load().trusted, from))
}

func reset(c *net.TCPConn) {
	_ = c.SetLinger(0)
	_ = c.Close()
}

// conn is a client's connection. It counts against the limits until it is closed.
type conn struct {
	*net.TCPConn
	server     *Server
	client     *client
	peer       netip.Addr
	secure     bool
	serverName string // set by the handshake
	requests   atomic.Int64
	closed     atomic.Bool
	// ofBalancer is set while the peer is a balancer, and not its client. headless is set if it has sent no
	// header of the PROXY protocol. early was read together with that header.
	ofBalancer, headless bool
	early                []byte
}

var errMemory = errors.New("too much memory in use")

// Read fails if there is no memory for what the client sends. Running requests are the last to go.
func (c *conn) Read(b []byte) (int, error) {
	if len(c.early) > 0 {
		n := copy(b, c.early)
		c.early = c.early[n:]
		return n, nil
	}
	n, err := c.TCPConn.Read(b)
	if m := &c.server.memory; n > 0 && m.tight() && (c.requests.Load() == 0 || m.critical()) {
		c.server.journal.turnAway(RefusedMemory, "")
		reset(c.TCPConn)
		return 0, errMemory
	}
	return n, err
}

func (c *conn) Close() error {
	if c.closed.CompareAndSwap(false, true) {
		c.server.conns.leave(c.client)
	}
	return c.TCPConn.Close()
}

type connKey struct{}

func withConn(ctx context.Context, c net.Conn) context.Context {
	if secure, ok := c.(*tls.Conn); ok {
		c = secure.NetConn()
	}
	return context.WithValue(ctx, connKey{}, c)
}

// queue is the one listener of the HTTP server. All sockets feed it.
type queue struct {
	conns  chan net.Conn
	closed chan struct{}
	once   sync.Once
}

func newQueue() *queue { return &queue{conns: make(chan net.Conn), closed: make(chan struct{})} }

func (q *queue) put(c net.Conn) {
	select {
	case q.conns <- c:
	case <-q.closed:
		_ = c.Close()
	}
}

func (q *queue) Accept() (net.Conn, error) {
	select {
	case c := <-q.conns:
		return c, nil
	case <-q.closed:
		return nil, net.ErrClosed
	}
}

func (q *queue) Close() error {
	q.once.Do(func() { close(q.closed) })
	return nil
}

func (q *queue) Addr() net.Addr { return &net.TCPAddr{} }
