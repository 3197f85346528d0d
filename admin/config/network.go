package config

import (
	"fmt"
	"net/netip"
)

// Network configures the machine's network on the OS image.
type Network struct {
	Interfaces []Interface
	NTP        []string
}

// Interface is one network interface and its addresses.
type Interface struct {
	// Name and MAC say which interface is meant. For a VLAN or a bond, Name is its name.
	Name, MAC string
	VLAN      *VLAN
	Bond      *Bond
	// DHCP asks for an IPv4 address, besides Addresses.
	DHCP bool
	// DHCP6 asks for an IPv6 address even if no router advertises DHCPv6.
	DHCP6     bool
	Addresses []netip.Prefix
	// Gateway is that of IPv4, Gateway6 that of IPv6. They may be outside of all subnets.
	Gateway, Gateway6 netip.Addr
	Routes            []Route
	DNS               []netip.Addr
	Search            []string // domains
	MTU               int
}

// Gateways returns the gateways that are set.
func (i Interface) Gateways() (all []netip.Addr) {
	for _, a := range []netip.Addr{i.Gateway, i.Gateway6} {
		if a.IsValid() {
			all = append(all, a)
		}
	}
	return all
}

// Route is a route by way of an interface.
type Route struct {
	To netip.Prefix
	// Via is not valid if the destination is on the link.
	Via netip.Addr
	// Metric is 0 for the interface's own.
	Metric int
}

// VLAN makes an interface for the packets with a VLAN tag.
type VLAN struct {
	ID int
	On string // the name or the MAC address of the interface that carries it
}

// Bond makes one interface of several.
type Bond struct {
	Of   []string // names or MAC addresses
	Mode string   // the kernel's name for it
}

// The types of an interface as [Config.YAML] writes it.
type (
	shownMatch struct {
		Name string `yaml:"name,omitempty"`
		MAC  string `yaml:"mac,omitempty"`
	}
	shownVLAN struct {
		Name string `yaml:"name"`
		ID   int    `yaml:"id"`
		On   string `yaml:"on"`
	}
	shownBond struct {
		Name string   `yaml:"name"`
		Of   []string `yaml:"of"`
		Mode string   `yaml:"mode"`
	}
	shownRoute struct {
		To     string `yaml:"to"`
		Via    string `yaml:"via,omitempty"`
		Metric int    `yaml:"metric,omitempty"`
	}
	shownInterface struct {
		Match     *shownMatch  `yaml:"match,omitempty"`
		VLAN      *shownVLAN   `yaml:"vlan,omitempty"`
		Bond      *shownBond   `yaml:"bond,omitempty"`
		DHCP      bool         `yaml:"dhcp,omitempty"`
		DHCP6     bool         `yaml:"dhcp6,omitempty"`
		Addresses []string     `yaml:"addresses,omitempty"`
		Gateway   any          `yaml:"gateway,omitempty"` // an address, or a list of two
		Routes    []shownRoute `yaml:"routes,omitempty"`
		DNS       []string     `yaml:"dns,omitempty"`
		Search    []string     `yaml:"search,omitempty"`
		MTU       int          `yaml:"mtu,omitempty"`
	}
)

func showInterface(i Interface) shownInterface {
	out := shownInterface{DHCP: i.DHCP, DHCP6: i.DHCP6, Addresses: texts(i.Addresses), DNS: texts(i.DNS), Search: i.Search, MTU: i.MTU}
	switch {
	case i.VLAN != nil:
		out.VLAN = &shownVLAN{i.Name, i.VLAN.ID, i.VLAN.On}
	case i.Bond != nil:
		out.Bond = &shownBond{i.Name, i.Bond.Of, i.Bond.Mode}
	default:
		out.Match = &shownMatch{i.Name, i.MAC}
	}
	switch all := texts(i.Gateways()); len(all) {
	case 1:
		out.Gateway = all[0]
	case 2:
		out.Gateway = all
	}
	for _, r := range i.Routes {
		route := shownRoute{To: r.To.String(), Metric: r.Metric}
		if r.Via.IsValid() {
			route.Via = r.Via.String()
		}
		out.Routes = append(out.Routes, route)
	}
	return out
}

func texts[T netip.Addr | netip.Prefix](values []T) []string {
	var out []string
	for _, v := range values {
		out = append(out, fmt.Sprint(v))
	}
	return out
}
