// SPDX-License-Identifier: Apache-2.0

package link

import (
	"fmt"
	"net"
	"net/netip"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// SourceRoute describes a default route for packets from one address of a namespace.
type SourceRoute struct {
	Interface string
	Address   netip.Addr
	Subnet    netip.Prefix
	Gateway   netip.Addr
	// GatewayMAC is the gateway's MAC, which is set as a permanent neighbour.
	GatewayMAC net.HardwareAddr
	// Table has the routes. A rule with this Priority selects it.
	Table, Priority int
}

// EnsureSourceRoute makes what is missing of the route in the thread's namespace. It
// reports whether anything was missing.
func EnsureSourceRoute(s SourceRoute) (changed bool, err error) {
	err = onDevice(s.Interface, func(c *Conn, l netlink.Link) error {
		for _, step := range []func(netlink.Link, SourceRoute) (bool, error){c.ensureNeighbour, c.ensureRoutes, c.ensureRule} {
			did, err := step(l, s)
			changed = changed || did
			if err != nil {
				return err
			}
		}
		return nil
	})
	return changed, err
}

func (c *Conn) ensureNeighbour(l netlink.Link, s SourceRoute) (changed bool, err error) {
	have, err := List(func() ([]netlink.Neigh, error) { return c.h.NeighList(l.Attrs().Index, unix.AF_INET) })
	if err != nil {
		return false, fmt.Errorf("list neighbours: %w", err)
	}
	for _, n := range have {
		if n.IP.Equal(s.Gateway.AsSlice()) && n.State == netlink.NUD_PERMANENT && n.HardwareAddr.String() == s.GatewayMAC.String() {
			return false, nil
		}
	}
	err = c.h.NeighSet(&netlink.Neigh{
		LinkIndex: l.Attrs().Index, IP: s.Gateway.AsSlice(), HardwareAddr: s.GatewayMAC, State: netlink.NUD_PERMANENT,
	})
	if err != nil {
		return true, fmt.Errorf("set neighbour %s: %w", s.Gateway, err)
	}
	return true, nil
}

// ensureRoutes also makes the subnet's route, since the main table is not used.
func (c *Conn) ensureRoutes(l netlink.Link, s SourceRoute) (changed bool, err error) {
	near := netlink.Route{LinkIndex: l.Attrs().Index, Dst: IPNet(s.Subnet.Masked()), Scope: netlink.SCOPE_LINK, Table: s.Table}
	if changed, err = c.ensureRoute(near); err != nil {
		return changed, err
	}
	far, err := c.ensureRoute(netlink.Route{LinkIndex: l.Attrs().Index, Gw: s.Gateway.AsSlice(), Table: s.Table})
	return changed || far, err
}

func (c *Conn) ensureRule(_ netlink.Link, s SourceRoute) (changed bool, err error) {
	have, err := List(func() ([]netlink.Rule, error) { return c.h.RuleList(unix.AF_INET) })
	if err != nil {
		return false, fmt.Errorf("list rules: %w", err)
	}
	want := netip.PrefixFrom(s.Address, s.Address.BitLen())
	found := false
	for _, r := range have {
		if r.Table != s.Table || r.Priority != s.Priority {
			continue
		}
		if p, ok := prefix(r.Src); ok && p == want && !found {
			found = true
			continue
		}
		// The rule is for an address that the namespace had before.
		if err := c.h.RuleDel(&r); err != nil {
			return true, fmt.Errorf("remove rule: %w", err)
		}
		changed = true
	}
	if found {
		return changed, nil
	}
	r := netlink.NewRule()
	r.Family, r.Src, r.Table, r.Priority = unix.AF_INET, IPNet(want), s.Table, s.Priority
	if err := c.h.RuleAdd(r); err != nil {
		return true, fmt.Errorf("add rule from %s: %w", s.Address, err)
	}
	return true, nil
}
