// SPDX-License-Identifier: Apache-2.0

package link

import (
	"errors"
	"fmt"
	"net/netip"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// Listener is a socket of IPv4 that is bound to one address.
type Listener struct {
	Protocol uint8
	netip.AddrPort
}

// RouteReplies makes what a listener sends use a table in place of the default route, in the thread's
// namespace. Neighbours are still reached directly. The rules have the priority and the one before it.
func RouteReplies(l Listener, table, priority int) error {
	h, err := netlink.NewHandle(unix.NETLINK_ROUTE)
	if err != nil {
		return fmt.Errorf("open netlink: %w", err)
	}
	defer h.Close()
	far := netlink.NewRule()
	far.Family, far.Table, far.Priority = unix.AF_INET, table, priority
	far.Src = IPNet(netip.PrefixFrom(l.Addr(), l.Addr().BitLen()))
	far.IPProto = int(l.Protocol)
	far.Sport = netlink.NewRulePortRange(l.Port(), l.Port())
	near := *far
	near.Table, near.Priority, near.SuppressPrefixlen = unix.RT_TABLE_MAIN, priority-1, 0
	for _, r := range []*netlink.Rule{&near, far} {
		if err := h.RuleAdd(r); err != nil && !errors.Is(err, unix.EEXIST) {
			return fmt.Errorf("add rule from %s: %w", l.AddrPort, err)
		}
	}
	return nil
}

// RoutedReplies returns the listeners for which [RouteReplies] was called in the thread's namespace.
func RoutedReplies(table, priority int) (all []Listener, err error) {
	h, err := netlink.NewHandle(unix.NETLINK_ROUTE)
	if err != nil {
		return nil, fmt.Errorf("open netlink: %w", err)
	}
	defer h.Close()
	rules, err := List(func() ([]netlink.Rule, error) { return h.RuleList(unix.AF_INET) })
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
