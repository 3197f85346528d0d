package growthtest

import (
	"errors"
	"net"
	"net/netip"
	"os"
	"sync"
	"testing"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"skep/appliance/e2e/nodetest"
)

// sockets connects from one machine that has the addresses of all workers.
type sockets struct {
	machine *nodetest.Node

	mu sync.Mutex
	// unused are made many at a time, since it takes a new thread to enter the machine.
	unused []int
}

func workerAddr(i int) netip.Addr { return netip.AddrFrom4([4]byte{10, 78, byte(i >> 8), byte(i)}) }

// route gives a machine the route to the workers. On their own machine it is a local one.
func (s *sockets) route(b *testing.B, on *nodetest.Node) {
	b.Helper()
	r := netlink.Route{Gw: s.machine.Addr.AsSlice()}
	if on == s.machine {
		const loopback = 1
		r = netlink.Route{LinkIndex: loopback, Type: unix.RTN_LOCAL, Table: unix.RT_TABLE_LOCAL, Scope: netlink.SCOPE_HOST}
	}
	r.Dst = &net.IPNet{IP: workerAddr(0).AsSlice(), Mask: net.CIDRMask(16, 32)}
	check(b, on.Do(func() error { return netlink.RouteAdd(&r) }))
}

// dial does not wait for the other side: the first write does.
func (s *sockets) dial(from netip.Addr, to netip.AddrPort) (net.Conn, error) {
	fd, err := s.next()
	if err != nil {
		return nil, err
	}
	file := os.NewFile(uintptr(fd), "socket")
	defer file.Close()
	err = errors.Join(
		unix.SetNonblock(fd, true),
		unix.SetsockoptInt(fd, unix.IPPROTO_IP, unix.IP_BIND_ADDRESS_NO_PORT, 1),
		unix.Bind(fd, &unix.SockaddrInet4{Addr: from.As4()}),
	)
	if err == nil {
		err = unix.Connect(fd, &unix.SockaddrInet4{Addr: to.Addr().As4(), Port: int(to.Port())})
	}
	if err != nil && !errors.Is(err, unix.EINPROGRESS) {
		return nil, err
	}
	return net.FileConn(file)
}

func (s *sockets) next() (fd int, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.unused) == 0 {
		if err = s.machine.Do(s.fill); err != nil {
			return 0, err
		}
	}
	fd, s.unused = s.unused[0], s.unused[1:]
	return fd, nil
}

func (s *sockets) fill() error {
	for range 1000 {
		fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
		if err != nil {
			return err
		}
		s.unused = append(s.unused, fd)
	}
	return nil
}

func (s *sockets) close() {
	for _, fd := range s.unused {
		_ = unix.Close(fd)
	}
}
