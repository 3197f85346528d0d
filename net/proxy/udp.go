package proxy

import (
	"errors"
	"net"
	"net/netip"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// lastReplies is how long a retired server passes on replies to datagrams that it has relayed.
const lastReplies = 2 * time.Second

// datagram is lent for one datagram at a time, so that a socket that waits has no buffer.
type datagram struct {
	data    [1 << 16]byte
	control [64]byte
}

var datagrams sync.Pool

// udpSocket relays a port of UDP. The socket must have the option IPV6_RECVPKTINFO.
type udpSocket struct {
	server *Server
	port   Port
	conn   *net.UDPConn

	mu       sync.Mutex
	sessions map[sessionKey]*session // guarded by mu
}

type sessionKey struct {
	from   netip.AddrPort
	asked  [16]byte // the machine's address, from which the client expects the replies
	device uint32   // for a link-local client
}

// session has a socket of its own to the backend, by which the replies find their client.
type session struct {
	to       *net.UDPConn
	idle     time.Duration
	repeated atomic.Bool // the client has sent more than one datagram
}

func (s *Server) listenUDP(p Port, f *os.File) (socket, error) {
	c, err := net.FilePacketConn(f)
	if err != nil {
		return nil, err
	}
	u := &udpSocket{server: s, port: p, conn: c.(*net.UDPConn), sessions: map[sessionKey]*session{}}
	go receive(u.conn, u.fromClient)
	return u, nil
}

func (u *udpSocket) retire() {
	_ = u.conn.SetReadDeadline(time.Unix(1, 0))
	time.AfterFunc(lastReplies, u.close)
}

func (u *udpSocket) close() {
	_ = u.conn.Close()
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, s := range u.sessions {
		_ = s.to.Close()
	}
}

// receive calls handle for each datagram, until the socket is closed, times out or is refused.
func receive(c *net.UDPConn, handle func(data, control []byte, from unix.Sockaddr)) {
	raw, err := c.SyscallConn()
	var readErr error
	one := func(fd uintptr) bool {
		d, _ := datagrams.Get().(*datagram)
		if d == nil {
			d = new(datagram)
		}
		defer datagrams.Put(d)
		n, controlSize, _, from, err := unix.Recvmsg(int(fd), d.data[:], d.control[:], 0)
		if readErr = err; err == nil {
			handle(d.data[:n], d.control[:controlSize], from)
		}
		return !errors.Is(err, unix.EAGAIN)
	}
	for err == nil && !errors.Is(readErr, unix.ECONNREFUSED) && !errors.Is(readErr, unix.EHOSTUNREACH) {
		err = raw.Read(one)
	}
}

func (u *udpSocket) fromClient(data, control []byte, from unix.Sockaddr) {
	sender, ok := from.(*unix.SockaddrInet6)
	if !ok || len(control) < unix.CmsgLen(unix.SizeofInet6Pktinfo) {
		return
	}
	key := sessionKey{
		from:  netip.AddrPortFrom(netip.AddrFrom16(sender.Addr), uint16(sender.Port)),
		asked: [16]byte(control[unix.CmsgLen(0):]), device: sender.ZoneId,
	}
	if netip.AddrFrom16(key.asked).IsMulticast() {
		return
	}
	u.mu.Lock()
	s := u.sessions[key]
	u.mu.Unlock()
	if s != nil {
		s.repeated.Store(true)
		if err := s.send(data); !errors.Is(err, net.ErrClosed) {
			return
		}
	}
	if s = u.open(key); s != nil {
		_ = s.send(data) // datagrams may be lost
	}
}

// send does not wait for room, which would hold up all other clients.
func (s *session) send(data []byte) error {
	s.prolong()
	raw, err := s.to.SyscallConn()
	if err != nil {
		return err
	}
	return raw.Write(func(fd uintptr) bool {
		if _, err := syscall.Write(int(fd), data); errors.Is(err, unix.ECONNREFUSED) {
			_ = s.to.SetReadDeadline(time.Unix(1, 0)) // the reader has missed this error
		}
		return true
	})
}

func (s *session) prolong() {
	idle := s.idle
	if !s.repeated.Load() {
		idle /= 6
	}
	_ = s.to.SetReadDeadline(time.Now().Add(idle))
}

// open returns a new session, or nil if it is refused.
func (u *udpSocket) open(key sessionKey) *session {
	server := u.server
	c, refusal := server.enter(server.sessions, key.from.Addr(), false)
	if c == nil {
		server.journal.refuse(refusal)
		return nil
	}
	r := server.state.Load().relays[u.port]
	to, backend, err := r.backends().DialUDP()
	if err != nil {
		server.sessions.leave(c)
		server.journal.refuse(RefusedNoTask)
		return nil
	}
	s, f := &session{to: to, idle: server.limits.Session}, &flow{backend: backend.Address, cut: func() { _ = to.Close() }}
	s.prolong()
	r.add(f)
	u.mu.Lock()
	defer u.mu.Unlock()
	u.sessions[key] = s
	go func() {
		defer server.sessions.leave(c)
		defer backend.Release()
		defer r.remove(f)
		u.reply(key, s)
	}()
	return s
}

// reply passes on what the backend sends, until the session ends.
func (u *udpSocket) reply(key sessionKey, s *session) {
	source := unix.PktInfo6(&unix.Inet6Pktinfo{Addr: key.asked, Ifindex: key.device})
	receive(s.to, func(data, _ []byte, _ unix.Sockaddr) {
		s.prolong()
		_, _, _ = u.conn.WriteMsgUDPAddrPort(data, source, key.from) // datagrams may be lost
	})
	_ = s.to.Close()
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.sessions[key] == s {
		delete(u.sessions, key)
	}
}
