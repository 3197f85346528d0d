// SPDX-License-Identifier: Apache-2.0

package dns

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"sync"
	"sync/atomic"

	"golang.org/x/sys/unix"

	"skep/net/link"
)

// server is one container's name server.
type server struct {
	resolver *Resolver
	id       string
	client   atomic.Pointer[Client]
	view     atomic.Pointer[cachedView]

	mu      sync.Mutex // held while sockets are opened, checked or closed
	closed  bool       // it must not be opened again
	sockets *sockets   // nil before the first
}

// cachedView is a view with what it was made from.
type cachedView struct {
	state  *state
	client *Client
	view   view
}

// current returns the client's view of the current State.
func (s *server) current() *view {
	st, c := s.resolver.state.Load(), s.client.Load()
	last := s.view.Load()
	if last != nil && last.state == st && last.client == c {
		return &last.view
	}
	v := &cachedView{state: st, client: c, view: view{search: c.searches(), links: c.Links}}
	for _, id := range c.Networks {
		a, ok := st.networks[id]
		if !ok {
			a, ok = st.local[id]
		}
		if ok {
			v.view.networks = append(v.view.networks, a.index())
		}
	}
	if last != nil {
		v.view.stack = last.view.stack
	}
	v.view.stack = st.stackOf(c, v.view.stack)
	s.view.Store(v)
	return &v.view
}

// namespace identifies a network namespace.
type namespace struct{ device, inode uint64 }

func identify(path string) (namespace, error) {
	var st unix.Stat_t
	if err := unix.Stat(path, &st); err != nil {
		return namespace{}, &fs.PathError{Op: "stat", Path: path, Err: err}
	}
	return namespace{st.Dev, st.Ino}, nil
}

// open makes the server serve the client. It returns false if the server was closed.
func (s *server) open(ctx context.Context, c *Client) (bool, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return false, nil
	}
	ns, err := identify(c.Namespace)
	if err != nil {
		return false, fmt.Errorf("open name server of %s: %w", c.ID, err)
	}
	s.client.Store(c.clone())
	if s.sockets != nil && s.sockets.namespace == ns {
		if s.sockets.generation == 0 { // adopted: the rules may have gone while no node looked
			if _, err = s.repair(); err != nil {
				s.resolver.cfg.Logger.WarnContext(ctx, "could not check the rules of a container's name server", "container", s.id, "err", err)
			}
		}
		return true, nil
	}
	if s.sockets != nil {
		s.sockets.close()
		s.sockets = nil
	}
	opened, err := s.listen(ctx, c.Namespace)
	if err != nil {
		return false, fmt.Errorf("open name server of %s: %w", c.ID, err)
	}
	opened.namespace = ns
	s.sockets = opened
	s.resolver.serve(opened)
	return true, nil
}

// listen opens the sockets in the namespace, at the port of an earlier process if it
// is free, and leads port 53 to them. If the kernel cannot do that, the sockets use
// port 53 themselves.
func (s *server) listen(ctx context.Context, path string) (*sockets, error) {
	kept := ports(s.resolver.cfg.RunDir)
	out := &sockets{server: s, connections: make(chan struct{}, maxConnections), inFlight: make(chan struct{}, maxInFlightEach)}
	err := link.Within(path, func() error {
		if err := out.listen(ctx, kept.load(s.id)); err != nil {
			return err
		}
		if err := kept.save(s.id, out.port); err != nil {
			return err
		}
		var err error
		if out.generation, _, err = repairTable(out.port, 0); err == nil {
			return nil
		}
		s.resolver.cfg.Logger.WarnContext(ctx, "could not redirect DNS queries, so the embedded name server occupies port 53 in the container", "container", s.id, "err", err)
		out.close()
		if listenErr := out.listenAt(ctx, portDNS); listenErr != nil {
			return errors.Join(err, listenErr)
		}
		return nil
	})
	if err != nil {
		out.close()
		return nil, err
	}
	return out, nil
}

// close closes the sockets for good.
func (s *server) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	if s.sockets != nil {
		s.sockets.close()
	}
	ports(s.resolver.cfg.RunDir).remove(s.id)
}

// check repairs the rules, and reports whether they were wrong.
func (s *server) check() (repaired bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.repair()
}

// repair is check for a caller that holds mu.
func (s *server) repair() (repaired bool, err error) {
	if s.closed || s.sockets == nil || s.sockets.port == portDNS {
		return false, nil
	}
	path := s.client.Load().Namespace
	ns, err := identify(path)
	if errors.Is(err, fs.ErrNotExist) || err == nil && ns != s.sockets.namespace {
		return false, nil // the container has ended, or a new one has its path
	}
	if err == nil {
		err = link.Within(path, func() error {
			var generation uint32
			if generation, repaired, err = repairTable(s.sockets.port, s.sockets.generation); err == nil {
				s.sockets.generation = generation
			}
			return err
		})
	}
	if err != nil {
		return repaired, fmt.Errorf("check name server of %s: %w", s.id, err)
	}
	return repaired, nil
}

// listen opens the sockets in the thread's namespace, at this port if it is free,
// otherwise at any.
func (s *sockets) listen(ctx context.Context, port uint16) error {
	const tries = 16 // a port that is free for UDP may be taken for TCP
	var err error
	for range tries {
		if err = s.listenAt(ctx, port); err == nil {
			return nil
		}
		port = 0
	}
	return err
}

func (s *sockets) listenAt(ctx context.Context, port uint16) error {
	var lc net.ListenConfig
	packets, err := lc.ListenPacket(ctx, "udp4", fmt.Sprintf("%s:%d", Address, port))
	if err != nil {
		return err
	}
	udp := packets.(*net.UDPConn)
	enlargeBuffer(udp)
	port = udp.LocalAddr().(*net.UDPAddr).AddrPort().Port()
	streams, err := lc.Listen(ctx, "tcp4", fmt.Sprintf("%s:%d", Address, port))
	if err != nil {
		return errors.Join(err, udp.Close())
	}
	s.udp, s.tcp, s.port = udp, streams.(*net.TCPListener), port
	return nil
}

// queue is the size of the receive buffer, enough for about a thousand queries. The
// kernel's default is enough for some two hundred.
const queue = 1 << 20

// enlargeBuffer sets the size of the receive buffer. Without privileges the kernel
// limits it.
func enlargeBuffer(conn *net.UDPConn) {
	raw, err := conn.SyscallConn()
	if err != nil {
		return
	}
	_ = raw.Control(func(fd uintptr) {
		if unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, queue) != nil {
			_ = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_RCVBUF, queue)
		}
	})
}
