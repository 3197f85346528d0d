// SPDX-License-Identifier: Apache-2.0

package link

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// ForgetAddresses deletes the connections from and to these addresses from connection
// tracking. The kernel treats their next packet as a new connection.
func (c *Conn) ForgetAddresses(addrs ...netip.Addr) error {
	if len(addrs) == 0 {
		return nil
	}
	of := map[netip.Addr]bool{}
	for _, a := range addrs {
		of[a] = true
	}
	has := func(t tuple) bool { return of[t.from.Addr()] || of[t.to.Addr()] }
	match := func(t tracked) bool { return has(t.original) || has(t.reply) }
	if slices.ContainsFunc(addrs, netip.Addr.Is6) {
		return c.forget(unix.AF_UNSPEC, match)
	}
	return c.forget(unix.AF_INET, match)
}

// ForgetPort deletes UDP connections to a port of the node that were not translated.
// They began before the port was published, and the kernel would never translate them.
func (c *Conn) ForgetPort(port uint16) error { return c.forget(unix.AF_INET, untranslatedUDP(port)) }

// ForgetPort6 is [Conn.ForgetPort] for IPv6.
func (c *Conn) ForgetPort6(port uint16) error { return c.forget(unix.AF_INET6, untranslatedUDP(port)) }

func untranslatedUDP(port uint16) func(tracked) bool {
	return func(t tracked) bool {
		toPort := t.original.protocol == unix.IPPROTO_UDP && t.original.to.Port() == port
		return toPort && t.original.to.Addr() == t.reply.from.Addr()
	}
}

// ForgetUntranslated deletes the connections to an address that were not translated to another.
func (c *Conn) ForgetUntranslated(to netip.Addr) error {
	// Some kernels invert the filter's comparison of IPv6 addresses, and would delete all other connections.
	if to.Is4() && c.flushUntranslated(to) == nil {
		return nil
	}
	return c.forget(unix.AF_UNSPEC, func(t tracked) bool { return t.original.to.Addr() == to && t.reply.from.Addr() == to })
}

// Flow is a connection in connection tracking.
type Flow struct {
	Protocol uint8
	// Destination is where the client sends to, and Answers where replies come from.
	// They are equal if the connection was not translated.
	Destination, Answers netip.AddrPort
	// Client is where the connection comes from.
	Client netip.AddrPort
	// Established is set for a TCP connection that neither side has begun to close.
	Established bool
}

// ForgetFlows deletes the matching connections, of IPv4 and IPv6. TCP connections that
// both sides have closed are left: they are many, and the next one from their port replaces them.
func (c *Conn) ForgetFlows(match func(Flow) bool) error {
	return c.forget(unix.AF_UNSPEC, func(t tracked) bool {
		return t.tcpState != nl.TCP_CONNTRACK_TIME_WAIT && match(Flow{
			Protocol: t.original.protocol, Client: t.original.from, Destination: t.original.to, Answers: t.reply.from,
			Established: t.tcpState == nl.TCP_CONNTRACK_ESTABLISHED,
		})
	})
}

// forget deletes the matching connections of a family, or of both for AF_UNSPEC.
func (c *Conn) forget(family uint8, match func(tracked) bool) error {
	// All namespaces share one hash table. A list walks all of its buckets, which takes milliseconds
	// even for a namespace without connections. The count costs nothing.
	if counts, err := conntrackCounters(c.slow, ctGetStats, unix.NLM_F_ACK); err == nil && counts.sum(ctGlobalEntries) == 0 {
		return nil
	}
	messages, err := List(func() ([][]byte, error) {
		return conntrackRequest(c.slow, nl.IPCTNL_MSG_CT_GET, unix.NLM_F_DUMP, family).Execute(unix.NETLINK_NETFILTER, 0)
	})
	for _, m := range messages {
		if match(parseTracked(m)) {
			err = cmp.Or(err, c.deleteTracked(m)) // the others are tried all the same
		}
	}
	if err != nil {
		return fmt.Errorf("delete conntrack entries: %w", err)
	}
	return nil
}
