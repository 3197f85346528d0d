// SPDX-License-Identifier: Apache-2.0

package publish

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"sync"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/network"
	"golang.org/x/sys/unix"

	"skep/net/endpoint"
	"skep/store/errkind"
)

// The range of dynamic ports if the kernel does not report its own.
const (
	defaultFirst = 49153
	defaultLast  = 65535
)

// Ports reserves the node's published ports. For each it has a socket that is bound
// and does not listen. So other programs cannot bind the port, and a connection that
// no rule translates is refused. It may be used by several goroutines.
type Ports struct {
	mu   sync.Mutex                // system calls under it do not block
	held map[NodePort]*reservation // guarded by mu
	// next is the dynamic port to try next. Like addresses, ports are reused as late
	// as possible.
	next uint16 // guarded by mu
}

type reservation struct {
	fd int // -1 if another program has the port
}

// InUseError says that an endpoint or another program has the port.
type InUseError struct {
	Address netip.Addr
	Port    uint16
}

func (e *InUseError) Error() string {
	return fmt.Sprintf("Bind for %s failed: port is already allocated", netip.AddrPortFrom(e.Address, e.Port))
}

// Unwrap returns the error's kind.
func (e *InUseError) Unwrap() error { return errdefs.ErrConflict }

// NewPorts returns a Ports without reservations.
func NewPorts() *Ports { return &Ports{held: map[NodePort]*reservation{}} }

// Check returns an error if a port cannot be published on any node.
func Check(p endpoint.Port) error {
	if p.Protocol != network.TCP && p.Protocol != network.UDP {
		return errkind.Errorf(errdefs.ErrNotImplemented, "publish port %d/%s: only tcp and udp are supported", p.Container, p.Protocol)
	}
	if p.Container == 0 {
		return errkind.Errorf(errdefs.ErrInvalidArgument, "publish port %d: no container port is specified", p.Host)
	}
	if p.HostIP == "" {
		return nil
	}
	a, err := netip.ParseAddr(p.HostIP)
	if err != nil {
		return errkind.Errorf(errdefs.ErrInvalidArgument, "publish port %d: host address: %v", p.Host, err)
	}
	if p.AtIPv6() && (a.IsLoopback() || a.IsLinkLocalUnicast() || a.Zone() != "") {
		return errkind.Errorf(errdefs.ErrNotImplemented,
			"publish port %d at %s: the kernel cannot forward connections from IPv6 loopback or link-local addresses; use 127.0.0.1 or another address of the node", p.Host, a)
	}
	return nil
}

// Take reserves all ports or none. It returns them with the dynamic ports that it
// chose.
func (s *Ports) Take(ports []endpoint.Port) ([]endpoint.Port, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var taken []endpoint.Port
	for _, p := range ports {
		got, err := s.take(p)
		if err != nil {
			s.release(taken)
			return nil, err
		}
		taken = append(taken, got)
	}
	return taken, nil
}

// Retake reserves ports that were published before a restart, even if another program
// has one: their rules are in place. It returns an error for each of those.
func (s *Ports) Retake(ports []endpoint.Port) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	var errs []error
	for _, p := range ports {
		l := nodePort(p)
		h := s.held[l]
		if h == nil {
			h = &reservation{fd: -1}
			s.held[l] = h
		}
		if h.fd < 0 {
			fd, err := bind(l, p.Floating)
			if err != nil {
				errs = append(errs, err)
				continue
			}
			h.fd = fd
		}
	}
	return errors.Join(errs...)
}

// Release ends the reservations of ports.
func (s *Ports) Release(ports []endpoint.Port) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.release(ports)
}

func (s *Ports) release(ports []endpoint.Port) {
	for _, p := range ports {
		l := nodePort(p)
		h := s.held[l]
		if h == nil {
			continue
		}
		delete(s.held, l)
		if h.fd >= 0 {
			_ = unix.Close(h.fd)
		}
	}
}

// Close ends all reservations.
func (s *Ports) Close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, h := range s.held {
		if h.fd >= 0 {
			_ = unix.Close(h.fd)
		}
	}
	clear(s.held)
}

func (s *Ports) take(p endpoint.Port) (endpoint.Port, error) {
	if err := Check(p); err != nil {
		return p, err
	}
	if p.Host == 0 {
		first, last := dynamicRange()
		return s.choose(p, first, last, &s.next)
	}
	if p.HostLast != 0 {
		return s.choose(p, p.Host, p.HostLast, new(p.Host))
	}
	l := nodePort(p)
	if s.held[l] != nil {
		return p, l.inUse()
	}
	fd, err := bind(l, p.Floating)
	if err != nil {
		return p, err
	}
	s.held[l] = &reservation{fd: fd}
	return p, nil
}

// choose reserves a free port of a range. It tries next first, and advances it.
func (s *Ports) choose(p endpoint.Port, first, last uint16, next *uint16) (endpoint.Port, error) {
	for range int(last) - int(first) + 1 {
		if *next < first || *next > last {
			*next = first
		}
		p.Host, p.HostLast = *next, 0
		*next++ // past the last it wraps or is out of range: both start over
		got, err := s.take(p)
		if used := new(InUseError); errors.As(err, &used) {
			continue
		}
		return got, err
	}
	return p, errkind.Errorf(errdefs.ErrResourceExhausted, "publish port %d: every port from %d to %d is in use", p.Container, first, last)
}

func dynamicRange() (first, last uint16) {
	b, err := os.ReadFile("/proc/sys/net/ipv4/ip_local_port_range")
	if err == nil {
		if _, err = fmt.Sscan(string(b), &first, &last); err == nil && 0 < first && first <= last {
			return first, last
		}
	}
	return defaultFirst, defaultLast
}

func (l NodePort) inUse() error {
	a := l.Address
	if !a.IsValid() {
		a = netip.IPv4Unspecified()
	}
	return &InUseError{a, l.Port}
}

// bind reserves a port of the node. If floating is set, the node need not have its address.
func bind(l NodePort, floating bool) (int, error) {
	kind := unix.SOCK_STREAM
	if l.Protocol == network.UDP {
		kind = unix.SOCK_DGRAM
	}
	family, at := l.socketAddress()
	fd, err := unix.Socket(family, kind|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return -1, fmt.Errorf("reserve port %d: %w", l.Port, err)
	}
	if family == unix.AF_INET6 {
		err = unix.SetsockoptInt(fd, unix.IPPROTO_IPV6, unix.IPV6_V6ONLY, 1)
	}
	if floating && err == nil {
		err = unix.SetsockoptInt(fd, unix.IPPROTO_IP, unix.IP_FREEBIND, 1)
	}
	switch {
	case err != nil:
	case l.Protocol == network.UDP:
		err = bindUDP(fd, at)
	default:
		err = bindTCP(fd, at)
	}
	if err != nil {
		_ = unix.Close(fd)
		if errors.Is(err, unix.EADDRINUSE) {
			return -1, l.inUse()
		}
		return -1, fmt.Errorf("reserve port %s: %w", l.chainName(), err)
	}
	return fd, nil
}

func (l NodePort) socketAddress() (family int, at unix.Sockaddr) {
	switch {
	case l.Address.Is6():
		return unix.AF_INET6, &unix.SockaddrInet6{Port: int(l.Port), Addr: l.Address.As16()}
	case l.Address.Is4():
		return unix.AF_INET, &unix.SockaddrInet4{Port: int(l.Port), Addr: l.Address.As4()}
	}
	return unix.AF_INET, &unix.SockaddrInet4{Port: int(l.Port)}
}

// bindTCP leaves the socket bound, not listening, and not shareable.
//
// It listens for a moment, because only then the kernel looks for other listeners and
// ignores the connections that an earlier listener left behind.
func bindTCP(fd int, at unix.Sockaddr) error {
	if err := unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEADDR, 1); err != nil {
		return err
	}
	if err := unix.Bind(fd, at); err != nil {
		return err
	}
	if err := unix.Listen(fd, 1); err != nil {
		return err
	}
	// This ends the listening and keeps the port.
	if err := unix.Shutdown(fd, unix.SHUT_RD); err != nil {
		return err
	}
	return unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEADDR, 0)
}

func bindUDP(fd int, at unix.Sockaddr) error {
	// Nobody reads packets that no rule translates.
	if err := unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUF, 1); err != nil {
		return err
	}
	return unix.Bind(fd, at)
}
