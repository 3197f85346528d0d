package control

import (
	"net"
	"net/netip"
	"slices"
	"sync/atomic"
	"syscall"

	"golang.org/x/sys/unix"

	"skep/appliance/wire"
)

// A new leader is called by all nodes at once. It serves managers first, then the nodes that
// are connected, then those that connect.

// maxWaiting is how many handshakes may wait for the processor. With more, each would be done
// when its client has given up.
const maxWaiting = 128

// handshakes throttles new connections, and counts those that wait.
type handshakes struct {
	throttle wire.BulkThrottle
	waiting  atomic.Int32
}

func (h *handshakes) wait() {
	h.waiting.Add(1)
	defer h.waiting.Add(-1)
	h.throttle.Wait()
}

// Reads returns the throttle for the port's reads from all peers but managers.
func (p *Port) Reads() wire.Throttle { return p.reads }

// accept registers a new connection. It returns nil if the port is too busy for it.
func (p *Port) accept(conn net.Conn) *link {
	from := conn.RemoteAddr()
	if p.isManagerAt(from) {
		return p.links.add(conn, source(from), true)
	}
	if p.handshakes.waiting.Load() >= maxWaiting {
		return nil
	}
	l := p.links.add(conn, source(from), false)
	if l != nil {
		l.awaitTurn = p.handshakes.wait
	}
	return l
}

// isManagerAt reports whether a manager has the IP address. That proves nothing about a peer.
func (p *Port) isManagerAt(a net.Addr) bool {
	tcp, ok := a.(*net.TCPAddr)
	return ok && p.cfg.Managers != nil && slices.ContainsFunc(p.cfg.Managers(), func(m wire.Peer) bool {
		at, _ := netip.ParseAddrPort(m.Addr)
		return tcp.IP.Equal(at.Addr().AsSlice())
	})
}

// Read takes a turn when something arrives, be it the end of the connection. Between the two it
// allocates nothing, so the garbage collector gives it no work. One turn is for all that has
// come by then: a ping behind a heartbeat must not line up again.
func (l *link) Read(b []byte) (int, error) {
	if l.awaitTurn != nil && (awaitData(l.Conn) || !l.hadTurn) {
		l.hadTurn = true
		l.awaitTurn()
	}
	defer l.unjudged.Store(false)
	return l.Conn.Read(b)
}

// awaitData returns when a read would, and reports whether it had to wait. It leaves errors to
// that read.
func awaitData(c net.Conn) (waited bool) {
	socket, ok := c.(syscall.Conn)
	if !ok {
		return false
	}
	raw, err := socket.SyscallConn()
	if err != nil {
		return false
	}
	_ = raw.Read(func(fd uintptr) (done bool) {
		if waited {
			return true
		}
		ready, _ := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, 0)
		waited = ready == 0
		return !waited
	})
	return waited
}
