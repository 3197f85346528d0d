// SPDX-License-Identifier: Apache-2.0

package floating

import (
	"bytes"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"skep/net/link"
)

// Card is an Ethernet device of the machine.
type Card struct {
	Name  string
	Index int
	MAC   net.HardwareAddr
	// Own are the machine's addresses on the card, and Floating the floating ones.
	Own, Floating []netip.Addr
	// Subnets are those that the card reaches without a router. There are none without a carrier.
	Subnets []netip.Prefix
}

// Cards are the cards of one machine.
type Cards []Card

// ListCards returns the cards that use ARP, without those that skip names.
func ListCards(skip func(name string) bool) (cards Cards, err error) {
	links, err := link.List(netlink.LinkList)
	if err != nil {
		return nil, fmt.Errorf("list interfaces: %w", err)
	}
	for _, l := range links {
		a := l.Attrs()
		if len(a.HardwareAddr) != macSize || a.RawFlags&(unix.IFF_NOARP|unix.IFF_LOOPBACK) != 0 || skip(a.Name) {
			continue
		}
		c := Card{Name: a.Name, Index: a.Index, MAC: a.HardwareAddr}
		if err := c.read(l); err != nil {
			return nil, fmt.Errorf("read the addresses of %s: %w", a.Name, err)
		}
		if a.RawFlags&unix.IFF_LOWER_UP == 0 {
			c.Subnets = nil
		}
		cards = append(cards, c)
	}
	return cards, nil
}

func (c *Card) read(l netlink.Link) error {
	addresses, err := link.List(func() ([]netlink.Addr, error) { return netlink.AddrList(l, netlink.FAMILY_ALL) })
	if err != nil {
		return err
	}
	for _, a := range addresses {
		if p := link.Prefix(a.IPNet); link.IsFloating(a) {
			c.Floating = append(c.Floating, p.Addr())
		} else if p.Addr().IsGlobalUnicast() {
			c.Own = append(c.Own, p.Addr())
			c.addSubnet(p)
		}
	}
	if !slices.ContainsFunc(c.Own, netip.Addr.Is6) {
		return nil
	}
	// An address from DHCPv6 has no prefix. A router announces the subnet, which becomes a route.
	routes, err := link.List(func() ([]netlink.Route, error) { return netlink.RouteList(l, netlink.FAMILY_V6) })
	for _, r := range routes {
		if p := link.Prefix(r.Dst); r.Gw == nil && slices.ContainsFunc(c.Own, p.Contains) {
			c.addSubnet(p)
		}
	}
	return err
}

func (c *Card) addSubnet(p netip.Prefix) {
	if p.Bits() > 0 && !p.IsSingleIP() && !slices.Contains(c.Subnets, p.Masked()) {
		c.Subnets = append(c.Subnets, p.Masked())
	}
}

// For returns the card for a floating address: the one that has it, or else the one with the smallest
// subnet that contains it.
func (cards Cards) For(a netip.Addr) (Card, error) {
	var best Card
	bits := 0
	for _, c := range cards {
		if slices.Contains(c.Own, a) {
			return Card{}, fmt.Errorf("it is already this machine's own address on interface %s", c.Name)
		}
		if slices.Contains(c.Floating, a) {
			return c, nil
		}
		for _, p := range c.Subnets {
			if p.Contains(a) && p.Bits() > bits {
				best, bits = c, p.Bits()
			}
		}
	}
	if bits == 0 {
		return Card{}, fmt.Errorf("no connected network interface is in the subnet of %s", a)
	}
	return best, nil
}

// Floating returns the floating addresses that are on the cards.
func (cards Cards) Floating() (all []netip.Addr) {
	for _, c := range cards {
		all = append(all, c.Floating...)
	}
	return all
}

func (cards Cards) hasMAC(mac net.HardwareAddr) bool {
	return slices.ContainsFunc(cards, func(c Card) bool { return bytes.Equal(c.MAC, mac) })
}

// add puts a floating address on the card, or renews its lifetime.
func (c *Card) add(a netip.Addr) error {
	addr := link.FloatingAddr(a)
	addr.LinkIndex = c.Index
	if err := netlink.AddrReplace(nil, addr); err != nil {
		return fmt.Errorf("add the address to interface %s: %w", c.Name, err)
	}
	return nil
}

// remove takes a floating address off the card. It ignores errors: the address is gone already, or it expires.
func (c *Card) remove(a netip.Addr) {
	addr := link.FloatingAddr(a)
	addr.LinkIndex = c.Index
	_ = netlink.AddrDel(nil, addr)
}
