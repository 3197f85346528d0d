package gossip_test

import (
	"bytes"
	"context"
	"net"
	"net/netip"
	"sync"
	"syscall"

	"skep/net/gossip"
)

// memory is a network without sockets, which would keep synctest's clock from advancing.
type memory struct {
	ports sync.Map // *port by netip.AddrPort
}

// port is both the UDP and the TCP port at an address.
type port struct {
	network *memory
	addr    netip.AddrPort
	packets chan packet
	conns   chan net.Conn
	closed  chan struct{}
}

type packet struct {
	from netip.AddrPort
	data []byte
}

// accepted is a connection that knows its caller's address.
type accepted struct {
	net.Conn
	from netip.Addr
}

func (a accepted) RemoteAddr() net.Addr { return &net.TCPAddr{IP: a.from.AsSlice()} }

func (m *memory) Listen(own netip.AddrPort) (gossip.PacketConn, net.Listener, error) {
	p := &port{network: m, addr: own, packets: make(chan packet, 256), conns: make(chan net.Conn), closed: make(chan struct{})}
	m.ports.Store(own, p)
	return p, p, nil
}

func (m *memory) Dial(_ context.Context, from netip.Addr, to netip.AddrPort) (net.Conn, error) {
	if p, ok := m.ports.Load(to); ok {
		near, far := net.Pipe()
		select {
		case p.(*port).conns <- accepted{far, from}:
			return near, nil
		case <-p.(*port).closed:
		}
	}
	return nil, syscall.ECONNREFUSED
}

func (p *port) WriteToUDPAddrPort(b []byte, to netip.AddrPort) (int, error) {
	if other, ok := p.network.ports.Load(to); ok {
		select {
		case other.(*port).packets <- packet{p.addr, bytes.Clone(b)}:
		default: // its buffer is full
		}
	}
	return len(b), nil
}

func (p *port) ReadFromUDPAddrPort(b []byte) (int, netip.AddrPort, error) {
	select {
	case got := <-p.packets:
		return copy(b, got.data), got.from, nil
	case <-p.closed:
		return 0, netip.AddrPort{}, net.ErrClosed
	}
}

func (p *port) Accept() (net.Conn, error) {
	select {
	case c := <-p.conns:
		return c, nil
	case <-p.closed:
		return nil, net.ErrClosed
	}
}

func (p *port) Addr() net.Addr { return net.TCPAddrFromAddrPort(p.addr) }

func (p *port) Close() error {
	if p.network.ports.CompareAndDelete(p.addr, p) {
		close(p.closed)
	}
	return nil
}
