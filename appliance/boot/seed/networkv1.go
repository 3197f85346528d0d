package seed

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"gopkg.in/yaml.v3"

	"skep/admin/config"
)

// parseNetworkConfig reads cloud-init's network-config of version 1 or 2.
func parseNetworkConfig(text []byte, n *network) error {
	var doc struct {
		Top     networkConfig `yaml:",inline"`
		Network *networkConfig
	}
	if err := decodeYAML(text, &doc); err != nil {
		return err
	}
	c := cmp.Or(doc.Network, &doc.Top)
	switch {
	case c.Config.Value == "disabled", config.IsEmpty(text):
		return nil
	case c.Version == "1":
		return n.version1(&c.Config)
	case c.Version == "2":
		return n.version2(c)
	}
	return fmt.Errorf("unsupported version %.20q: expected 1 or 2", c.Version)
}

type networkConfig struct {
	Version                          string
	Config                           yaml.Node // of version 1
	Ethernets, Bonds, VLANs, Bridges yaml.Node // of version 2
}

// words is a list of strings, or one string with spaces between them.
type words []string

// UnmarshalYAML implements [yaml.Unmarshaler].
func (w *words) UnmarshalYAML(n *yaml.Node) error {
	if n.Kind == yaml.ScalarNode {
		*w = strings.Fields(n.Value)
		return nil
	}
	return n.Decode((*[]string)(w))
}

type itemV1 struct {
	Type, Name      string
	MAC             string `yaml:"mac_address"`
	MTU             int
	Subnets         []subnetV1
	Members         []string `yaml:"bond_interfaces"`
	Params          map[string]any
	VLANLink        string `yaml:"vlan_link"`
	VLANID          int    `yaml:"vlan_id"`
	Address, Search words
	Route           routeV1 `yaml:",inline"`
}

type subnetV1 struct {
	Type, Address, Netmask, Prefix, Gateway string
	DNS                                     words `yaml:"dns_nameservers"`
	Search                                  words `yaml:"dns_search"`
	Routes                                  []routeV1
}

type routeV1 struct {
	Network, Destination, Netmask, Prefix, Gateway string
	Metric                                         int
}

func (n *network) version1(list *yaml.Node) error {
	var items []itemV1
	if err := list.Decode(&items); err != nil {
		return err
	}
	var routes []routeV1
	for _, item := range items {
		switch item.Type {
		case "physical", "bond", "vlan":
			n.linkV1(item)
		case "nameserver":
			n.dns = append(n.dns, n.addresses(item.Address)...)
			n.search = append(n.search, domains(item.Search)...)
		case "route":
			routes = append(routes, item.Route)
		case "loopback":
		default:
			n.fail("the type %.20q is not supported; expected physical, bond, vlan, nameserver or route", item.Type)
		}
	}
	for _, r := range routes {
		if l := n.linkTo(r.Gateway); l != nil {
			n.routeV1(l, r)
		}
	}
	return nil
}

// linkTo returns the link in whose subnet a router is, else the first.
func (n *network) linkTo(router string) *link {
	a, _ := netip.ParseAddr(router)
	for _, l := range n.links {
		if slices.ContainsFunc(l.Addresses, func(p netip.Prefix) bool { return p.Contains(a) }) {
			return l
		}
	}
	return cmp.Or(n.links...)
}

func (n *network) linkV1(item itemV1) {
	l := n.add(item.Name, config.Interface{Name: item.Name, MTU: item.MTU})
	switch item.Type {
	case "bond":
		l.Bond = bond(item.Members, "")
		for key, mode := range item.Params {
			if key == "bond-mode" || key == "bond_mode" || key == "mode" {
				l.Bond = bond(item.Members, fmt.Sprint(mode))
			}
		}
	case "vlan":
		l.VLAN = &config.VLAN{ID: item.VLANID, On: item.VLANLink}
	default:
		l.MAC = item.MAC
	}
	for _, s := range item.Subnets {
		n.subnetV1(l, s)
	}
}

func (n *network) subnetV1(l *link, s subnetV1) {
	switch s.Type {
	case "dhcp", "dhcp4":
		l.DHCP = true
	case "dhcp6", "ipv6_dhcpv6-stateful":
		l.DHCP6 = true
	case "static", "static6":
		l.Addresses = append(l.Addresses, n.prefix(s.Address, cmp.Or(s.Prefix, s.Netmask)))
	case "ipv6_slaac", "ipv6_dhcpv6-stateless", "manual": // routers advertise the rest
	default:
		n.fail("%.20s: a subnet of the type %.30q is not supported; expected static, dhcp4, dhcp6 or ipv6_slaac", l.id, s.Type)
	}
	n.gateway(l, s.Gateway)
	l.DNS = append(l.DNS, n.addresses(s.DNS)...)
	l.Search = append(l.Search, domains(s.Search)...)
	for _, r := range s.Routes {
		n.routeV1(l, r)
	}
}

func (n *network) routeV1(l *link, r routeV1) {
	n.route(l, n.destination(cmp.Or(r.Network, r.Destination), cmp.Or(r.Prefix, r.Netmask), r.Gateway), r.Gateway, r.Metric)
}

// destination parses that of a route: a range, a host, or "default".
func (n *network) destination(to, mask, via string) netip.Prefix {
	if to == "default" {
		return netip.PrefixFrom(n.address(via), 0)
	}
	if a, err := netip.ParseAddr(to); err == nil && mask == "" {
		if a.IsUnspecified() {
			return netip.PrefixFrom(a, 0)
		}
		return netip.PrefixFrom(a, a.BitLen())
	}
	return n.prefix(to, mask)
}
