package rotationtest

import (
	"context"
	"io"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"syscall"
	"time"

	"skep/store/pace"
)

// latency returns how long a packet takes.
func latency() time.Duration { return 200*time.Microsecond + rand.N(2*time.Millisecond) }

// conn is one end of a TCP connection. Its bytes keep their order, and wait at a partition until that is healed.
// A write never blocks, because simulated time stands still while a goroutine waits for a mutex of the writer.
// The world's mu guards all fields.
type conn struct {
	owner         *process
	peer          *conn
	local, remote netip.AddrPort
	dialed        bool

	inbox    []packet
	closed   bool
	deadline time.Time
	// losing is set once a response is to be lost. The next bytes that arrive reset the connection.
	losing bool
	// alarm wakes the reader. It is set again after each change of the other fields.
	alarm *time.Timer
	// wake, of size 1, wakes the reader at once. A timer fires only when no goroutine waits for a mutex, such as the
	// one that TLS holds while it reads.
	wake chan struct{}
}

// packet has bytes, or the error that ends the connection.
type packet struct {
	arrives time.Time
	data    []byte
	err     error
}

func (c *conn) Read(b []byte) (int, error) {
	w := c.owner.w
	for {
		w.mu.Lock()
		n, err := c.readLocked(b)
		if n > 0 || err != nil || len(b) == 0 {
			w.mu.Unlock()
			return n, err
		}
		c.setAlarmLocked()
		w.mu.Unlock()
		select {
		case <-c.alarm.C:
		case <-c.wake:
		}
	}
}

func (c *conn) readLocked(b []byte) (int, error) {
	now := time.Now()
	switch {
	case c.closed:
		return 0, net.ErrClosed
	case !c.deadline.IsZero() && !now.Before(c.deadline):
		return 0, os.ErrDeadlineExceeded
	case !c.receivesLocked() || now.Before(c.inbox[0].arrives):
		return 0, nil
	}
	next := &c.inbox[0]
	if next.err != nil {
		return 0, next.err
	}
	n := copy(b, next.data)
	if next.data = next.data[n:]; len(next.data) == 0 {
		c.inbox = c.inbox[1:]
	}
	return n, nil
}

// receivesLocked reports whether a packet is on its way, and no partition holds it back.
func (c *conn) receivesLocked() bool {
	return len(c.inbox) > 0 && !c.peer.owner.cutFrom[c.owner.machine]
}

func (c *conn) setAlarmLocked() {
	at := c.deadline
	if c.receivesLocked() && (at.IsZero() || c.inbox[0].arrives.Before(at)) {
		at = c.inbox[0].arrives
	}
	switch {
	case c.closed, !at.IsZero() && !at.After(time.Now()):
		pace.Signal(c.wake)
	case at.IsZero():
		c.alarm.Stop()
	default:
		c.alarm.Reset(time.Until(at))
	}
}

func (c *conn) deliverLocked(p packet) {
	if c.closed {
		return
	}
	p.arrives = time.Now().Add(latency())
	c.inbox = append(c.inbox, p)
	if len(c.inbox) == 1 {
		c.setAlarmLocked()
	}
}

func (c *conn) Write(b []byte) (int, error) {
	c.owner.w.mu.Lock()
	defer c.owner.w.mu.Unlock()
	if c.closed {
		return 0, net.ErrClosed
	}
	if c.dialed && c.owner.losesNextResponse {
		c.owner.losesNextResponse = false
		c.losing = true
		time.AfterFunc(time.Second, c.reset)
	}
	switch other := c.peer.owner; {
	case other.dead && other.powered: // the machine no longer knows this connection
		c.deliverLocked(packet{err: syscall.ECONNRESET})
	case !c.peer.losing:
		c.peer.deliverLocked(packet{data: append([]byte(nil), b...)})
	}
	return len(b), nil
}

// reset ends a connection on which a response was lost.
func (c *conn) reset() {
	c.owner.w.locked(func() {
		c.deliverLocked(packet{err: syscall.ECONNRESET})
		c.peer.deliverLocked(packet{err: syscall.ECONNRESET})
	})
}

func (c *conn) Close() error {
	c.owner.w.locked(c.closeLocked)
	return nil
}

func (c *conn) closeLocked() {
	if c.closed {
		return
	}
	c.closed = true
	c.setAlarmLocked()
	delete(c.owner.conns, c)
	if c.owner.powered && !c.peer.losing {
		c.peer.deliverLocked(packet{err: io.EOF})
	}
}

func (c *conn) SetReadDeadline(t time.Time) error {
	c.owner.w.locked(func() {
		c.deadline = t
		c.setAlarmLocked()
	})
	return nil
}

func (c *conn) SetDeadline(t time.Time) error  { return c.SetReadDeadline(t) }
func (*conn) SetWriteDeadline(time.Time) error { return nil }
func (c *conn) LocalAddr() net.Addr            { return net.TCPAddrFromAddrPort(c.local) }
func (c *conn) RemoteAddr() net.Addr           { return net.TCPAddrFromAddrPort(c.remote) }

// Dial implements [control.Network]. Like TCP, it tries again each second while nothing responds.
func (p *process) Dial(ctx context.Context, _, addr string) (net.Conn, error) {
	to, err := netip.ParseAddrPort(addr)
	for wait := 2 * latency(); err == nil; wait = time.Second {
		select {
		case <-ctx.Done():
			err = ctx.Err()
			continue
		case <-time.After(wait):
		}
		var c *conn
		if p.w.locked(func() { c, err = p.connectLocked(to) }); c != nil {
			return c, nil
		}
	}
	return nil, &net.OpError{Op: "dial", Net: "tcp", Err: err}
}

// connectLocked returns neither a connection nor an error if the other machine does not respond.
func (p *process) connectLocked(to netip.AddrPort) (*conn, error) {
	if p.dead {
		return nil, syscall.ENETDOWN
	}
	m := p.w.machineAt(to.Addr())
	if m == nil || !m.powered || m.cutFrom[p.machine] || p.cutFrom[m] {
		return nil, nil
	}
	other := m.process
	if other == nil || other.listener == nil || len(other.listener.backlog) == cap(other.listener.backlog) {
		return nil, syscall.ECONNREFUSED
	}
	from := netip.AddrPortFrom(p.addr, uint16(32768+rand.N(28000)))
	near := &conn{owner: p, local: from, remote: to, dialed: true, alarm: time.NewTimer(0), wake: make(chan struct{}, 1)}
	far := &conn{owner: other, local: to, remote: from, peer: near, alarm: time.NewTimer(0), wake: make(chan struct{}, 1)}
	near.peer = far
	p.conns[near] = true
	other.conns[far] = true
	other.listener.backlog <- far
	return near, nil
}

// listener is a control port.
type listener struct {
	owner   *process
	addr    netip.AddrPort
	backlog chan *conn // closed with the listener
}

// Listen implements [control.Network].
func (p *process) Listen(addr netip.AddrPort) (net.Listener, error) {
	l := &listener{owner: p, addr: addr, backlog: make(chan *conn, 64)}
	p.w.locked(func() { p.listener = l })
	return l, nil
}

func (l *listener) Accept() (net.Conn, error) {
	if c, ok := <-l.backlog; ok {
		return c, nil
	}
	return nil, net.ErrClosed
}

func (l *listener) Close() error {
	l.owner.w.locked(func() {
		if l.owner.listener != l {
			return
		}
		l.owner.listener = nil
		close(l.backlog)
		for c := range l.backlog {
			c.closeLocked()
		}
	})
	return nil
}

func (l *listener) Addr() net.Addr { return net.TCPAddrFromAddrPort(l.addr) }
