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
	DHCP      bool
	Addresses []netip.Prefix
	Gateway   netip.Addr
	DNS       []netip.Addr
	MTU       int
}

// VLAN makes an interface for the packets with a VLAN tag.
type VLAN struct {
	ID int
	On string // the name of the interface that carries it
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
	shownInterface struct {
		Match     *shownMatch `yaml:"match,omitempty"`
		VLAN      *shownVLAN  `yaml:"vlan,omitempty"`
		Bond      *shownBond  `yaml:"bond,omitempty"`
		DHCP      bool        `yaml:"dhcp,omitempty"`
		Addresses []string    `yaml:"addresses,omitempty"`
		Gateway   string      `yaml:"gateway,omitempty"`
		DNS       []string    `yaml:"dns,omitempty"`
		MTU       int         `yaml:"mtu,omitempty"`
	}
)

func showInterface(i Interface) shownInterface {
	out := shownInterface{DHCP: i.DHCP, Addresses: texts(i.Addresses), DNS: texts(i.DNS), MTU: i.MTU}
	switch {
	case i.VLAN != nil:
		out.VLAN = &shownVLAN{i.Name, i.VLAN.ID, i.VLAN.On}
	case i.Bond != nil:
		out.Bond = &shownBond{i.Name, i.Bond.Of, i.Bond.Mode}
	default:
		out.Match = &shownMatch{i.Name, i.MAC}
	}
	if i.Gateway.IsValid() {
		out.Gateway = i.Gateway.String()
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
