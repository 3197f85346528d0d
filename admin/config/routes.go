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

// routerAddress returns a value with the address of a router, without its zone.
func (d *decoder) routerAddress(out *netip.Addr) value {
	return bind(out, "", func(n *yaml.Node, key string) {
		var s string
		d.text(n, key, "the address of a router", &s, router)
		if s != "" {
			*out = netip.MustParseAddr(s).WithZone("")
		}
	})
}

// gateways declares an address, or a list with one address for each family.
func (d *decoder) gateways(i *Interface) value {
	return bind(i, "", func(n *yaml.Node, key string) {
		if n.Kind == yaml.SequenceNode {
			d.items(n, key, func(n *yaml.Node, key string) { d.readGateway(n, key, i) })
		} else {
			d.readGateway(n, key, i)
		}
	}).shownAs(func() any {
		all := texts(i.Gateways())
		if len(all) == 1 {
			return all[0]
		}
		return all
	})
}

func (d *decoder) readGateway(n *yaml.Node, key string, i *Interface) {
	var a netip.Addr
	d.routerAddress(&a).read(n, key)
	if !a.IsValid() {
		return
	}
	slot := &i.Gateway6
	if a.Is4() {
		slot = &i.Gateway
	}
	if slot.IsValid() {
		d.add(n, key, "is a second gateway for %s; set one per address family, and list others under routes", family(a))
	}
	*slot = a
}

func (d *decoder) route(r *Route) value {
	isRange := func(p netip.Prefix) bool { return !p.Addr().Is4In6() && p == p.Masked() }
	return d.mapping([]field{
		{
			name: "to", alwaysShown: true, form: "range",
			help:  "The destination of an additional route.",
			value: d.prefix("a range such as 10.1.0.0/16", &r.To, isRange),
		},
		{
			name: "via", form: "address", byDefault: "none",
			help:  "The route's gateway. If you leave it out, the destination is on-link.",
			value: d.routerAddress(&r.Via),
		},
		{
			name: "metric", form: "number", byDefault: "100 plus the interface index",
			help:  "If two routes have the same destination, the one with the lower metric is used.",
			value: integer(d, 1, math.MaxInt32, &r.Metric),
		},
	}).then(func(n *yaml.Node, key string) {
		switch {
		case !d.has(key+".to") || null(d.nodes[key+".to"]):
			d.add(n, key, "the key 'to' is missing; want a range such as 10.1.0.0/16")
		case r.To.IsValid() && r.Via.IsValid() && r.To.Addr().Is4() != r.Via.Is4():
			d.add(d.nodes[key+".via"], key+".via", "%s cannot be the gateway for %s; want an %s address", r.Via, r.To, family(r.To.Addr()))
		}
	})
}

// checkRouters checks that an interface has an address from which it can reach each of its
// routers. A link-local router needs none: the kernel or an advertisement provides it.
func (d *decoder) checkRouters(key string, i Interface) {
	check := func(key string, a netip.Addr) {
		leased := a.Is4() && i.DHCP || a.Is6() && i.DHCP6
		fixed := slices.ContainsFunc(i.Addresses, func(p netip.Prefix) bool { return p.Addr().Is4() == a.Is4() })
		if a.IsValid() && !leased && !fixed && !a.IsLinkLocalUnicast() {
			d.add(d.nodes[key], key, "%s cannot be reached: the interface has no %s address; add one under addresses, or enable DHCP", a, family(a))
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
