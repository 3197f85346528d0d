package process

import (
	"errors"
	"math"
	"net/netip"

	"golang.org/x/sys/unix"

	"skep/net/proxy"
)

// sockets are descriptors, and not files: the runtime would wake the node for every client of a file.
type sockets map[proxy.Port]int

// errNoIPv6 says that the machine has no IPv6.
var errNoIPv6 = errors.New("no IPv6")

// open binds a port on its address, or on all of its family. One of IPv6 leaves IPv4 alone, where
// net/publish has reserved the same number.
func open(p proxy.Port) (int, error) {
	family, kind, at := unix.AF_INET, unix.SOCK_STREAM, unix.Sockaddr(&unix.SockaddrInet4{Port: int(p.Number)})
	if p.IPv6 {
		family, at = unix.AF_INET6, &unix.SockaddrInet6{Port: int(p.Number), Addr: p.Address.As16()}
	}
	if p.UDP {
		kind = unix.SOCK_DGRAM
	}
	fd, err := unix.Socket(family, kind|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err == nil {
		if err = bind(fd, p, at); err != nil {
			_ = unix.Close(fd)
		}
	}
	if p.IPv6 && (errors.Is(err, unix.EAFNOSUPPORT) || errors.Is(err, unix.EADDRNOTAVAIL)) {
		err = errNoIPv6
	}
	return fd, err
}

func bind(fd int, p proxy.Port, at unix.Sockaddr) error {
	if p.IPv6 {
		if err := unix.SetsockoptInt(fd, unix.IPPROTO_IPV6, unix.IPV6_V6ONLY, 1); err != nil {
			return err
		}
	}
	if p.Address.IsValid() { // the node may get it later
		if err := unix.SetsockoptInt(fd, unix.IPPROTO_IP, unix.IP_FREEBIND, 1); err != nil {
			return err
		}
	}
	level, option := unix.SOL_SOCKET, unix.SO_REUSEADDR
	if p.UDP {
		level, option = unix.IPPROTO_IPV6, unix.IPV6_RECVPKTINFO
	}
	if err := unix.SetsockoptInt(fd, level, option, 1); err != nil {
		return err
	}
	if err := unix.Bind(fd, at); err != nil || p.UDP {
		return err
	}
	return unix.Listen(fd, math.MaxUint16) // the kernel lowers it to net.core.somaxconn
}

// portOf asks the kernel, and not the sender, what a socket is.
func portOf(fd int) (p proxy.Port, ok bool) {
	switch at, _ := unix.Getsockname(fd); at := at.(type) {
	case *unix.SockaddrInet4:
		p.Number, ok = uint16(at.Port), at.Addr == [4]byte{}
	case *unix.SockaddrInet6:
		p.Number, p.IPv6, ok = uint16(at.Port), true, true
		if at.Addr != [16]byte{} {
			p.Address = netip.AddrFrom16(at.Addr)
		}
	}
	protocol, _ := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_PROTOCOL)
	listens, _ := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_ACCEPTCONN)
	p.UDP = protocol == unix.IPPROTO_UDP
	return p, ok && (p.UDP || protocol == unix.IPPROTO_TCP && listens == 1)
}

// add keeps the descriptors of ports that s lacks, and closes the others.
func (s sockets) add(fds []int) {
	for _, fd := range fds {
		p, ok := portOf(fd)
		if _, has := s[p]; ok && !has {
			s[p] = fd
		} else {
			_ = unix.Close(fd)
		}
	}
}

// keep closes all sockets but those of these ports.
func (s sockets) keep(ports map[proxy.Port]string) {
	for p, fd := range s {
		if _, ok := ports[p]; !ok {
			_ = unix.Close(fd)
			delete(s, p)
		}
	}
}

func closeAll(fds []int) {
	for _, fd := range fds {
		_ = unix.Close(fd)
	}
}
