package config

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"gopkg.in/yaml.v3"
)

func (d *decoder) network(n *yaml.Node, key string, out *Network) {
	d.mapping(
		n, key,
		field{"interfaces", func(n *yaml.Node, key string) {
			d.items(n, key, func(n *yaml.Node, key string) {
				out.Interfaces = append(out.Interfaces, d.iface(n, key))
			})
		}},
		d.strs("ntp", "a host name or an address", &out.NTP, func(s string) bool { return hostname(s) || address(s) }),
	)
}

func (d *decoder) iface(n *yaml.Node, key string) Interface {
	var i Interface
	var addresses, dns []string
	d.mapping(
		n, key,
		field{"match", func(n *yaml.Node, key string) {
			d.mapping(
				n, key,
				d.str("name", "the name of an interface", &i.Name, iface),
				d.str("mac", "a MAC address", &i.MAC, mac),
			)
		}},
		field{"vlan", func(n *yaml.Node, key string) { i.VLAN = d.vlan(n, key, &i.Name) }},
		field{"bond", func(n *yaml.Node, key string) { i.Bond = d.bond(n, key, &i.Name) }},
		d.boolean("dhcp", &i.DHCP),
		d.boolean("dhcp6", &i.DHCP6),
		d.strs("addresses", "an address with its prefix such as 10.0.0.1/24", &addresses, func(s string) bool {
			p, err := netip.ParsePrefix(s)
			return err == nil && !p.Addr().Is4In6() && !p.Addr().IsUnspecified()
		}),
		field{"gateway", func(n *yaml.Node, key string) { d.gateways(n, key, &i) }},
		field{"routes", func(n *yaml.Node, key string) {
			d.items(n, key, func(n *yaml.Node, key string) { i.Routes = append(i.Routes, d.route(n, key)) })
		}},
		d.strs("dns", "an address", &dns, address),
		d.strs("search", "a domain such as example.com", &i.Search, hostname),
		d.integer("mtu", 1280, 65535, func(v int) { i.MTU = v }),
	)
	for _, s := range addresses {
		i.Addresses = append(i.Addresses, netip.MustParsePrefix(s))
	}
	for _, s := range dns {
		i.DNS = append(i.DNS, netip.MustParseAddr(s))
	}
	i.MAC = strings.ToLower(i.MAC)
	return i
}

func (d *decoder) vlan(n *yaml.Node, key string, name *string) *VLAN {
	var v VLAN
	d.mapping(
		n, key,
		d.str("name", "the name of an interface", name, iface),
		d.integer("id", 1, 4094, func(id int) { v.ID = id }),
		d.str("on", "the name or the MAC address of an interface", &v.On, func(s string) bool { return iface(s) || mac(s) }),
	)
	if mac(v.On) {
		v.On = strings.ToLower(v.On)
	}
	if *name == "" && v.ID != 0 {
		*name = fmt.Sprintf("vlan%d", v.ID)
	}
	return &v
}

// bondModes are the kernel's names of the modes of a bond.
var bondModes = []string{"balance-rr", "active-backup", "balance-xor", "broadcast", "802.3ad", "balance-tlb", "balance-alb"}

func (d *decoder) bond(n *yaml.Node, key string, name *string) *Bond {
	b := Bond{Mode: "active-backup"}
	d.mapping(
		n, key,
		d.str("name", "the name of an interface", name, iface),
		d.strs("of", "the name or the MAC address of an interface", &b.Of, func(s string) bool { return iface(s) || mac(s) }),
		d.str("mode", "one of "+strings.Join(bondModes, ", "), &b.Mode, func(s string) bool { return slices.Contains(bondModes, s) }),
	)
	*name = cmp.Or(*name, "bond0")
	for i, s := range b.Of {
		if mac(s) {
			b.Of[i] = strings.ToLower(s)
		}
	}
	return &b
}

func (d *decoder) checkInterfaces(all []Interface) {
	var seen []string
	for n, i := range all {
		key := "network.interfaces[" + strconv.Itoa(n) + "]"
		at := d.nodes[key]
		d.checkKind(at, key, i)
		match := fmt.Sprintf("%s %s", i.Name, i.MAC)
		switch taken := match != " " && slices.Contains(seen, match); {
		case taken && (i.VLAN != nil || i.Bond != nil):
			d.add(at, key, "an earlier item has the name %s, too; give this one another", i.Name)
		case taken:
			d.add(at, key, "matches the same interface as an earlier item")
		}
		seen = append(seen, match)
		if len(i.Addresses) == d.count(key+".addresses") {
			d.checkRouters(key, i)
		}
	}
}

// checkKind checks that an interface has exactly one of match, vlan and bond, with the
// values that it needs.
func (d *decoder) checkKind(at *yaml.Node, key string, i Interface) {
	kinds := 0
	for _, kind := range []string{".match", ".vlan", ".bond"} {
		if d.has(key + kind) {
			kinds++
		}
	}
	switch {
	case kinds > 1:
		d.add(at, key, "match, vlan and bond exclude each other; want one of them")
	case i.VLAN != nil:
		if i.VLAN.ID == 0 && !d.has(key+".vlan.id") {
			d.add(at, key+".vlan", "id is missing; want that of the VLAN")
		}
		if i.VLAN.On == "" && !d.has(key+".vlan.on") {
			d.add(at, key+".vlan", "on is missing; want the name of the interface that it comes by")
		}
	case i.Bond != nil:
		if len(i.Bond.Of) == 0 && !d.has(key+".bond.of") {
			d.add(at, key+".bond", "of is missing; want the names of interfaces")
		}
	case i.Name == "" && i.MAC == "" && !d.has(key+".match.name") && !d.has(key+".match.mac"):
		d.add(at, key, "match is missing; want a name or a mac")
	}
}
