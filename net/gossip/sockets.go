package gossip

import (
	"context"
	"errors"
	"net"
	"net/netip"

	"skep/net/link"
)

// network opens a node's ports and connections. Tests in simulated time use one in memory.
type network interface {
	Listen(own netip.AddrPort) (packetConn, net.Listener, error)
	Dial(ctx context.Context, from netip.Addr, to netip.AddrPort) (net.Conn, error)
}

// packetConn is the part of [net.UDPConn] that gossip uses.
type packetConn interface {
	ReadFromUDPAddrPort(b []byte) (int, netip.AddrPort, error)
	WriteToUDPAddrPort(b []byte, to netip.AddrPort) (int, error)
	Close() error
}

// sockets is the kernel's network. Sockets for addresses of the tunnel are opened in its namespace.
type sockets struct{ tunnel link.Tunnel }

func (s sockets) Listen(own netip.AddrPort) (udp packetConn, tcp net.Listener, err error) {
	err = s.tunnel.For(own.Addr(), func() (err error) {
		if udp, err = net.ListenUDP("udp", net.UDPAddrFromAddrPort(own)); err != nil {
			return err
		}
		if tcp, err = net.ListenTCP("tcp", net.TCPAddrFromAddrPort(own)); err != nil {
			return errors.Join(err, udp.Close())
		}
		return nil
	})
	return udp, tcp, err
}

func (s sockets) Dial(ctx context.Context, from netip.Addr, to netip.AddrPort) (conn net.Conn, err error) {
	d := net.Dialer{LocalAddr: net.TCPAddrFromAddrPort(netip.AddrPortFrom(from, 0))}
	err = s.tunnel.For(to.Addr(), func() (err error) {
		conn, err = d.DialContext(ctx, "tcp", to.String())
		return err
	})
	return conn, err
}
