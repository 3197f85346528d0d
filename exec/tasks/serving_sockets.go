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
	proc, err := procfs.NewFS("/proc/" + strconv.Itoa(pid))
	if err != nil {
		return nil, unlessMissing(err)
	}
	add := func(ip net.IP, port uint64, udp bool) {
		a, _ := netip.AddrFromSlice(ip)
		all = append(all, ServedPort{Number: uint16(port), UDP: udp, Address: a.Unmap()})
	}
	// To list a TCP table, even an empty one, the kernel walks a hash table of the whole machine. That takes milliseconds,
	// while the counters of a namespace are cheap.
	var tcpTables []func() (procfs.NetTCP, error)
	if mayHaveSockets(proc.NetSockstat, "TCP") {
		tcpTables = append(tcpTables, proc.NetTCP) //nolint:staticcheck // netlink, which procfs recommends instead, would have to enter the namespace
	}
	if mayHaveSockets(proc.NetSockstat6, "TCP6") {
		tcpTables = append(tcpTables, proc.NetTCP6) //nolint:staticcheck // as above
	}
	for _, table := range tcpTables {
		sockets, tableErr := table()
		err = errors.Join(err, unlessMissing(tableErr))
		for _, s := range sockets {
			if s.St == tcpListen {
				add(s.LocalAddr, s.LocalPort, false)
			}
		}
	}
	for _, table := range []func() (procfs.NetUDP, error){proc.NetUDP, proc.NetUDP6} {
		sockets, tableErr := table()
		err = errors.Join(err, unlessMissing(tableErr))
		for _, s := range sockets {
			add(s.LocalAddr, s.LocalPort, true)
		}
	}
	return all, err
}

// mayHaveSockets reports false only if the counters show that a protocol has no listening or connected socket.
func mayHaveSockets(counters func() (*procfs.NetSockstat, error), protocol string) bool {
	stat, err := counters()
	if err != nil {
		return true
	}
	isUnused := func(p procfs.NetSockstatProtocol) bool { return p.Protocol == protocol && p.InUse == 0 }
	return !slices.ContainsFunc(stat.Protocols, isUnused)
}

// tcpSockets returns the TCP sockets in the network namespace of a process, or none if it has ended.
//
//nolint:staticcheck // as in ReadSockets
func tcpSockets(pid int) procfs.NetTCP {
	proc, err := procfs.NewFS("/proc/" + strconv.Itoa(pid))
	if err != nil {
		return nil
	}
	v4, _ := proc.NetTCP()
	v6, _ := proc.NetTCP6() // the kernel may lack IPv6
	return slices.Concat(v4, v6)
}

// hasConnection reports whether the network namespace of a process has a TCP connection to another one.
func hasConnection(pid int) bool {
	for _, s := range tcpSockets(pid) {
		if s.St == tcpEstablished && !s.RemAddr.IsLoopback() {
			return true
		}
	}
	return false
}

// isQueued reports whether the connection from clientPort to port waits for the program to accept it. Until then its
// socket has no inode.
func isQueued(pid int, port, clientPort uint16) bool {
	for _, s := range tcpSockets(pid) {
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
