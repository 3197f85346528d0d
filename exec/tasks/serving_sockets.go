package tasks

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/prometheus/procfs"
)

// A task gets traffic only once it listens on its ports. This file finds that out from the kernel's socket tables in
// /proc, which needs no connection and also works for UDP. It also explains the usual mistakes, such as listening on
// 127.0.0.1.

// ServedPort is either a port that a container should serve, or a socket that it has.
type ServedPort struct {
	Number uint16
	UDP    bool
	// Address is the address to which a socket is bound, or at which a port's connections arrive. For a port it may be
	// invalid, which means any address but loopback.
	Address netip.Addr
}

func (p ServedPort) String() string {
	if p.UDP {
		return fmt.Sprintf("%d/udp", p.Number)
	}
	return strconv.Itoa(int(p.Number))
}

// Sockets are the listening TCP sockets and all UDP sockets of a network namespace, with their addresses.
type Sockets []ServedPort

// Serve reports whether one of the sockets receives the traffic for a port.
func (all Sockets) Serve(p ServedPort) bool {
	return slices.ContainsFunc(all, func(s ServedPort) bool {
		anyOwn := !p.Address.IsValid() && !s.Address.IsLoopback()
		return s.Number == p.Number && s.UDP == p.UDP && (s.Address.IsUnspecified() || s.Address == p.Address || anyOwn)
	})
}

// firstEphemeralPort begins the range from which the kernel picks a port for a program that names none.
const firstEphemeralPort = 32768

// Listening returns the lowest of the TCP ports on which other containers can connect, sorted.
func (all Sockets) Listening() (ports []uint16) {
	const most = 16 // they become part of the task's status
	for _, s := range all {
		if !s.UDP && !s.Address.IsLoopback() {
			ports = append(ports, s.Number)
		}
	}
	slices.Sort(ports)
	ports = slices.Compact(ports)
	return ports[:min(len(ports), most)]
}

// Instead explains why a port is not served, in words that continue "its container " in the task's status.
func (all Sockets) Instead(p ServedPort) string {
	const most = 5
	var samePort, others []string
	for _, s := range all {
		at := netip.AddrPortFrom(s.Address, s.Number).String()
		switch {
		case s.Number == p.Number && s.UDP == p.UDP:
			samePort = append(samePort, at)
		case !s.UDP && !s.Address.IsLoopback(): // the node's resolver, too, listens on loopback here
			others = append(others, at)
		}
	}
	listed := func(addresses []string) string {
		slices.Sort(addresses)
		addresses = slices.Compact(addresses)
		return strings.Join(addresses[:min(len(addresses), most)], " and ")
	}
	switch {
	case len(samePort) > 0:
		return fmt.Sprintf("listens on %s only, and has to listen on 0.0.0.0:%s", listed(samePort), p)
	case len(others) > 0:
		return fmt.Sprintf("listens on %s, but not on port %s", listed(others), p)
	}
	return fmt.Sprintf("does not listen on port %s yet", p)
}

// The kernel's states of a TCP socket.
const (
	tcpEstablished = 1
	tcpCloseWait   = 8
	tcpListen      = 10
)

// ReadSockets returns the sockets in the network namespace of a process. There are none if it has ended.
func ReadSockets(pid int) (all Sockets, err error) {
	tcp, udp, err := socketTables(pid)
	add := func(ip net.IP, port uint64, udp bool) {
		a, _ := netip.AddrFromSlice(ip)
		all = append(all, ServedPort{Number: uint16(port), UDP: udp, Address: a.Unmap()})
	}
	for _, s := range tcp {
		if s.St == tcpListen {
			add(s.LocalAddr, s.LocalPort, false)
		}
	}
	for _, s := range udp {
		add(s.LocalAddr, s.LocalPort, true)
	}
	return all, err
}

// socketTables returns the sockets in the network namespace of a process, or none if it has ended.
//
// To list a table, even an empty one, the kernel walks a hash table of the whole machine. That takes milliseconds, while
// the counters of a namespace are cheap, so they are read first.
//
//nolint:staticcheck // netlink, which procfs recommends instead, would have to enter the namespace
func socketTables(pid int) (tcp procfs.NetTCP, udp procfs.NetUDP, err error) {
	proc, err := procfs.NewFS("/proc/" + strconv.Itoa(pid))
	if err != nil {
		return nil, nil, unlessMissing(err)
	}
	unused := slices.Concat(unusedProtocols(proc.NetSockstat), unusedProtocols(proc.NetSockstat6))
	tcp4, errTCP4 := readUnless(slices.Contains(unused, "TCP"), proc.NetTCP)
	tcp6, errTCP6 := readUnless(slices.Contains(unused, "TCP6"), proc.NetTCP6)
	udp4, errUDP4 := readUnless(slices.Contains(unused, "UDP"), proc.NetUDP)
	udp6, errUDP6 := readUnless(slices.Contains(unused, "UDP6"), proc.NetUDP6)
	return slices.Concat(tcp4, tcp6), slices.Concat(udp4, udp6), errors.Join(errTCP4, errTCP6, errUDP4, errUDP6)
}

func readUnless[Table any](isEmpty bool, read func() (Table, error)) (table Table, err error) {
	if !isEmpty {
		table, err = read()
	}
	return table, unlessMissing(err)
}

// unusedProtocols returns the protocols that the counters show to have no listening, bound or connected socket.
func unusedProtocols(counters func() (*procfs.NetSockstat, error)) (names []string) {
	stat, err := counters()
	if err != nil {
		return nil // all tables are read instead
	}
	for _, p := range stat.Protocols {
		if p.InUse == 0 {
			names = append(names, p.Protocol)
		}
	}
	return names
}

// hasConnection reports whether the network namespace of a process has a TCP connection to another one.
func hasConnection(pid int) bool {
	tcp, _, _ := socketTables(pid)
	for _, s := range tcp {
		if s.St == tcpEstablished && !s.RemAddr.IsLoopback() {
			return true
		}
	}
	return false
}

// isQueued reports whether the connection from clientPort to port waits for the program to accept it. Until then its
// socket has no inode.
func isQueued(pid int, port, clientPort uint16) bool {
	tcp, _, _ := socketTables(pid)
	for _, s := range tcp {
		isOpen := s.St == tcpEstablished || s.St == tcpCloseWait
		if isOpen && s.LocalPort == uint64(port) && s.RemPort == uint64(clientPort) && s.Inode == 0 {
			return true
		}
	}
	return false
}

// unlessMissing returns nil for the errors of a file in /proc that does not exist: the process has
// ended, or the kernel has no IPv6.
func unlessMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ESRCH) {
		return nil
	}
	return err
}
