package config

import (
	"fmt"
	"math"
	"net/netip"
	"slices"

	"gopkg.in/yaml.v3"
)

// router reports whether s is an address that a router can have.
func router(s string) bool {
	a, err := netip.ParseAddr(s)
	return err == nil && !a.Is4In6() && (a.IsGlobalUnicast() || a.IsLinkLocalUnicast())
}

func family(a netip.Addr) string {
	if a.Is4() {
		return "IPv4"
	}
	return "IPv6"
}

// gateways reads an address, or a list with one address for each family.
func (d *decoder) gateways(n *yaml.Node, key string, i *Interface) {
	read := func(n *yaml.Node, key string) {
		var text string
		d.str("gateway", "the address of a router", &text, router).read(n, key)
		a, err := netip.ParseAddr(text)
		if err != nil {
			return
		}
		slot := &i.Gateway6
		if a.Is4() {
			slot = &i.Gateway
		}
		if slot.IsValid() {
			d.add(n, key, "is a second gateway for %s; want one for each family, and others under routes", family(a))
		}
		*slot = a.WithZone("")
	}
	if n.Kind == yaml.SequenceNode {
		d.items(n, key, read)
	} else {
		read(n, key)
	}
}

func (d *decoder) route(n *yaml.Node, key string) Route {
	var r Route
	var to, via string
	d.mapping(
		n, key,
		d.str("to", "a range such as 10.1.0.0/16", &to, func(s string) bool {
			p, err := netip.ParsePrefix(s)
			return err == nil && !p.Addr().Is4In6() && p == p.Masked()
		}),
		d.str("via", "the address of a router", &via, router),
		d.integer("metric", 1, math.MaxInt32, func(v int) { r.Metric = v }),
	)
	r.To, _ = netip.ParsePrefix(to)
	r.Via, _ = netip.ParseAddr(via)
	r.Via = r.Via.WithZone("")
	switch {
	case !d.has(key+".to") || null(d.nodes[key+".to"]):
		d.add(n, key, "to is missing; want a range such as 10.1.0.0/16")
	case r.To.IsValid() && r.Via.IsValid() && r.To.Addr().Is4() != r.Via.Is4():
		d.add(d.nodes[key+".via"], key+".via", "%s cannot lead to %s; want an %s address", r.Via, r.To, family(r.To.Addr()))
	}
	return r
}

// checkRouters checks that an interface has an address from which it can reach each of its
// routers. A link-local router needs none: the kernel or an advertisement provides it.
func (d *decoder) checkRouters(key string, i Interface) {
	check := func(key string, a netip.Addr) {
		leased := a.Is4() && i.DHCP || a.Is6() && i.DHCP6
		fixed := slices.ContainsFunc(i.Addresses, func(p netip.Prefix) bool { return p.Addr().Is4() == a.Is4() })
		if a.IsValid() && !leased && !fixed && !a.IsLinkLocalUnicast() {
			d.add(d.nodes[key], key, "%s cannot be reached: the interface has no %s address; want one under addresses, or DHCP", a, family(a))
		}
	}
	for _, a := range i.Gateways() {
		check(key+".gateway", a)
	}
	for n, r := range i.Routes {
		if r.To.Addr().Is4() == r.Via.Is4() {
			check(fmt.Sprintf("%s.routes[%d].via", key, n), r.Via)
		}
	}
}
