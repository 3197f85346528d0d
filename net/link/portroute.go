// SPDX-License-Identifier: Apache-2.0

package link

import (
	"errors"
	"fmt"
	"net/netip"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// A container can get a connection through the routing mesh on a socket that is bound to its address on another network.
// The replies would follow the default route, and miss the mesh. This file adds policy routing rules, as "ip rule" does,
// that route the replies of that one socket differently.

// Listener is a socket of IPv4 that is bound to one address.
type Listener struct {
	Protocol uint8
	netip.AddrPort
}

// RouteReplies makes the packets from a listener use a routing table in place of the default route, in the calling
// thread's network namespace. It adds two rules, with the given priority and the one before it.
func RouteReplies(l Listener, table, priority int) error {
	far := netlink.NewRule()
	far.Family = unix.AF_INET
	far.Table = table
	far.Priority = priority
	far.Src = IPNet(netip.PrefixFrom(l.Addr(), l.Addr().BitLen()))
	far.IPProto = int(l.Protocol)
	far.Sport = netlink.NewRulePortRange(l.Port(), l.Port())
	// This rule comes first, and uses the main table without its default route. So hosts on the container's own
	// networks are still reached directly.
	near := *far
	near.Table = unix.RT_TABLE_MAIN
	near.Priority = priority - 1
	near.SuppressPrefixlen = 0
	for _, r := range []*netlink.Rule{&near, far} {
		if err := netlink.RuleAdd(r); err != nil && !errors.Is(err, unix.EEXIST) {
			return fmt.Errorf("add rule from %s: %w", l.AddrPort, err)
		}
	}
	return nil
}

// RoutedReplies returns the listeners for which [RouteReplies] was called in the thread's namespace.
func RoutedReplies(table, priority int) (all []Listener, err error) {
	rules, err := List(func() ([]netlink.Rule, error) { return netlink.RuleList(unix.AF_INET) })
	if err != nil {
		return nil, fmt.Errorf("list rules: %w", err)
	}
	for _, r := range rules {
		if from, ok := prefix(r.Src); ok && r.Table == table && r.Priority == priority && r.Sport != nil {
			all = append(all, Listener{Protocol: uint8(r.IPProto), AddrPort: netip.AddrPortFrom(from.Addr(), r.Sport.Start)})
		}
	}
	return all, nil
}
