package gossip

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"
)

const (
	// maxStreams limits the connections at a time. Each may make the node decode some
	// megabytes.
	maxStreams = 16
	// maxPacket is larger than any packet of a node.
	maxPacket = 64 << 10
	queue     = 256
)

var errNotListed = errors.New("the address does not belong to a known node")

// transport sends and receives on one UDP and one TCP port of the node's address. It
// ignores all addresses that are not listed.
type transport struct {
	own     netip.AddrPort
	peers   func() *peers
	udp     packetConn
	tcp     net.Listener
	packets chan *memberlist.Packet // when it is full, packets are dropped
	streams chan net.Conn
	slots   chan struct{} // holds a value for each open stream
	done    <-chan struct{}
	cancel  context.CancelFunc
	dial    func(addr netip.AddrPort, timeout time.Duration) (net.Conn, error)
	running sync.WaitGroup
}

func listen(ctx context.Context, own netip.AddrPort, peers func() *peers, on network) (*transport, error) {
	ctx, cancel := context.WithCancel(ctx)
	t := &transport{
		own: own, peers: peers, done: ctx.Done(), cancel: cancel,
		packets: make(chan *memberlist.Packet, queue),
		streams: make(chan net.Conn),
		slots:   make(chan struct{}, maxStreams),
	}
	t.dial = func(addr netip.AddrPort, timeout time.Duration) (net.Conn, error) {
		limited, stop := context.WithTimeout(ctx, timeout)
		defer stop()
		conn, err := on.Dial(limited, own.Addr(), addr)
		if err != nil {
			return nil, err
		}
		return &dialed{conn, context.AfterFunc(ctx, func() { _ = conn.Close() })}, nil
	}
	var err error
	if t.udp, t.tcp, err = on.Listen(own); err != nil {
		cancel()
		return nil, err
	}
	t.running.Go(t.receive)
	t.running.Go(t.accept)
	return t, nil
}

func (t *transport) receive() {
	buf := make([]byte, maxPacket)
	for {
		n, from, err := t.udp.ReadFromUDPAddrPort(buf)
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil {
			t.pause()
			continue
		}
		if n == 0 || !t.peers().from[from.Addr().Unmap()] {
			continue
		}
		p := &memberlist.Packet{Buf: append([]byte(nil), buf[:n]...), From: net.UDPAddrFromAddrPort(from), Timestamp: time.Now()}
		select {
		case t.packets <- p:
		default:
		}
	}
}

func (t *transport) accept() {
	for {
		conn, err := t.tcp.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil {
			t.pause() // the process may have too many open files
			continue
		}
		from, err := netip.ParseAddrPort(conn.RemoteAddr().String())
		if err != nil || !t.peers().from[from.Addr().Unmap()] || !t.serve(conn) {
			_ = conn.Close()
		}
	}
}

func (t *transport) pause() {
	select {
	case <-time.After(50 * time.Millisecond):
	case <-t.done:
	}
}

// serve passes a connection to memberlist. It returns false if there are too many.
func (t *transport) serve(conn net.Conn) bool {
	select {
	case t.slots <- struct{}{}:
	default:
		return false
	}
	s := &stream{Conn: conn, slots: t.slots}
	select {
	case t.streams <- s:
	case <-t.done:
		_ = s.Close()
	}
	return true
}

// stream releases its slot when it is closed.
type stream struct {
	net.Conn
	slots  chan struct{}
	closed sync.Once
}

func (s *stream) Close() error {
	s.closed.Do(func() { <-s.slots })
	return s.Conn.Close()
}

// dialed is a connection that is closed with the transport, so that Shutdown does not
// wait for it.
type dialed struct {
	net.Conn
	forget func() bool
}

func (d *dialed) Close() error {
	d.forget()
	return d.Conn.Close()
}

// peerAddr parses the address of a listed node, and refuses any other.
func (t *transport) peerAddr(addr string) (netip.AddrPort, error) {
	a, err := netip.ParseAddrPort(addr)
	if err != nil {
		return a, err
	}
	if a.Port() != t.own.Port() || !t.peers().from[a.Addr().Unmap()] {
		return a, fmt.Errorf("%s: %w", addr, errNotListed)
	}
	return a, nil
}

// FinalAdvertiseAddr returns the address at which the node is listed.
func (t *transport) FinalAdvertiseAddr(string, int) (net.IP, int, error) {
	return t.own.Addr().AsSlice(), int(t.own.Port()), nil
}

// WriteTo sends a packet.
func (t *transport) WriteTo(b []byte, addr string) (time.Time, error) {
	return t.WriteToAddress(b, memberlist.Address{Addr: addr})
}

// WriteToAddress sends a packet. Packets to nodes that are not listed are dropped
// without an error: after an error, memberlist would not declare the node dead.
func (t *transport) WriteToAddress(b []byte, to memberlist.Address) (time.Time, error) {
	a, err := t.peerAddr(to.Addr)
	if errors.Is(err, errNotListed) {
		return time.Now(), nil
	}
	if err != nil {
		return time.Time{}, err
	}
	_, err = t.udp.WriteToUDPAddrPort(b, a)
	return time.Now(), err
}

// DialTimeout opens a stream.
func (t *transport) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	return t.DialAddressTimeout(memberlist.Address{Addr: addr}, timeout)
}

// DialAddressTimeout opens a stream, from the address at which this node is listed.
func (t *transport) DialAddressTimeout(to memberlist.Address, timeout time.Duration) (net.Conn, error) {
	a, err := t.peerAddr(to.Addr)
	if err != nil {
		return nil, err
	}
	return t.dial(a, timeout)
}

// PacketCh returns the received packets.
func (t *transport) PacketCh() <-chan *memberlist.Packet { return t.packets }

// StreamCh returns the accepted connections.
func (t *transport) StreamCh() <-chan net.Conn { return t.streams }

// Shutdown closes the ports.
func (t *transport) Shutdown() error {
	t.cancel()
	err := errors.Join(t.udp.Close(), t.tcp.Close())
	t.running.Wait()
	return err
}
