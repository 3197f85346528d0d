package simtest

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"time"

	"skep/store/pace"
)

// conn is one end of a connection. A write never waits: simulated time would stand still while
// another goroutine waits for a mutex that the writer holds. Bytes, and the end of the connection,
// wait at a cut until it is healed. All fields are guarded by the world's mu.
type conn struct {
	at       *machine
	peer     *conn
	unread   bytes.Buffer
	closed   bool
	deadline time.Time
	wake     chan struct{} // size 1
}

func pipe(from, to *machine) (near, far *conn) {
	near = &conn{at: from, wake: make(chan struct{}, 1)}
	far = &conn{at: to, wake: make(chan struct{}, 1), peer: near}
	near.peer = far
	return near, far
}

func (m *machine) reachesLocked(other *machine) bool {
	return m == other || !m.off && !m.cut && !other.off && !other.cut
}

// dial connects to the process of the machine that is a node, and has it serve the far end. It
// takes some time, so that the walk's faults meet each step of a move.
func (m *machine) dial(ctx context.Context, node string, serve func(*process, net.Conn)) (net.Conn, error) {
	select {
	case <-time.After(time.Millisecond + rand.N(100*time.Millisecond)):
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	m.w.mu.Lock()
	defer m.w.mu.Unlock()
	for _, to := range m.w.machines {
		if p := to.process; p != nil && to.member.node == node && m.reachesLocked(to) {
			near, far := pipe(m, to)
			p.work.Go(func() { serve(p, far) })
			return near, nil
		}
	}
	return nil, errors.New("no route to host")
}

func (c *conn) Read(b []byte) (n int, err error) {
	for {
		var rewired <-chan struct{}
		var deadline time.Time
		c.at.w.locked(func() {
			rewired = c.at.w.rewired
			deadline = c.deadline
			n, err = c.readLocked(b)
		})
		if n > 0 || err != nil || len(b) == 0 {
			return n, err
		}
		var late <-chan time.Time
		if !deadline.IsZero() {
			late = time.After(time.Until(deadline))
		}
		select {
		case <-c.wake:
		case <-rewired:
		case <-late:
		}
	}
}

func (c *conn) readLocked(b []byte) (int, error) {
	switch {
	case c.closed:
		return 0, net.ErrClosed
	case !c.deadline.IsZero() && !time.Now().Before(c.deadline):
		return 0, os.ErrDeadlineExceeded
	case !c.at.reachesLocked(c.peer.at):
		return 0, nil
	case c.unread.Len() > 0:
		return c.unread.Read(b)
	case c.peer.closed:
		return 0, io.EOF
	}
	return 0, nil
}

func (c *conn) Write(b []byte) (n int, err error) {
	c.at.w.locked(func() {
		switch {
		case c.closed:
			err = net.ErrClosed
		case c.at.off: // the process is ending, and nobody hears that
			n = len(b)
		default:
			n, err = c.peer.unread.Write(b)
		}
	})
	pace.Signal(c.peer.wake)
	return n, err
}

func (c *conn) Close() error {
	c.at.w.locked(func() { c.closed = true })
	pace.Signal(c.wake)
	pace.Signal(c.peer.wake)
	return nil
}

func (c *conn) SetReadDeadline(t time.Time) error {
	c.at.w.locked(func() { c.deadline = t })
	pace.Signal(c.wake)
	return nil
}

func (c *conn) SetDeadline(t time.Time) error  { return c.SetReadDeadline(t) }
func (*conn) SetWriteDeadline(time.Time) error { return nil }
func (*conn) LocalAddr() net.Addr              { return &net.TCPAddr{IP: net.IPv4(192, 0, 2, 1)} }
func (c *conn) RemoteAddr() net.Addr           { return c.LocalAddr() }
