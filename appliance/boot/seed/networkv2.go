package seed

import (
	"cmp"
	"errors"
	"fmt"

	"gopkg.in/yaml.v3"

	"skep/admin/config"
)

// deviceV2 is an interface in network-config of version 2, which is netplan's format.
type deviceV2 struct {
	Match              struct{ Name, MACAddress string }
	DHCP4, DHCP6       bool
	Addresses          []addressV2
	Gateway4, Gateway6 string
	MTU                int
	Nameservers        struct{ Addresses, Search words }
	Routes             []struct {
		To, Via, Type string
		Metric, Table int
	}
	Interfaces []string // of a bond
	Parameters struct{ Mode string }
	ID         int // of a VLAN
	Link       string
}

// addressV2 is an address, alone or as the key of its options.
type addressV2 string

// UnmarshalYAML implements [yaml.Unmarshaler].
func (a *addressV2) UnmarshalYAML(n *yaml.Node) error {
	if n.Kind == yaml.MappingNode && len(n.Content) > 0 {
		n = n.Content[0]
	}
	return n.Decode((*string)(a))
}

func (n *network) version2(c *networkConfig) error {
	if len(c.Bridges.Content) > 0 {
		return errors.New("bridges are not supported; use only ethernets, bonds and vlans")
	}
	return cmp.Or(
		n.devicesV2(&c.Ethernets, func(l *link, d deviceV2) {
			l.Name = cmp.Or(d.Match.Name, l.Name)
			l.MAC = d.Match.MACAddress
		}),
		n.devicesV2(&c.Bonds, func(l *link, d deviceV2) { l.Bond = bond(d.Interfaces, d.Parameters.Mode) }),
		n.devicesV2(&c.VLANs, func(l *link, d deviceV2) { l.VLAN = &config.VLAN{ID: d.ID, On: d.Link} }),
	)
}

// devicesV2 adds the devices of a section in their order. identify sets what is special
// to the section.
func (n *network) devicesV2(section *yaml.Node, identify func(*link, deviceV2)) error {
	if section.Kind == yaml.SequenceNode {
		return fmt.Errorf("line %d: expected a mapping of interface names, not a list", section.Line)
	}
	for i := 0; i+1 < len(section.Content); i += 2 {
		id := section.Content[i].Value
		if id == "renderer" {
			continue
		}
		var d deviceV2
		if err := section.Content[i+1].Decode(&d); err != nil {
			return err
		}
		l := n.add(id, config.Interface{Name: id, DHCP: d.DHCP4, DHCP6: d.DHCP6, MTU: d.MTU})
		identify(l, d)
		n.settingsV2(l, d)
	}
	return nil
}

func (n *network) settingsV2(l *link, d deviceV2) {
	for _, a := range d.Addresses {
		l.Addresses = append(l.Addresses, n.prefix(string(a), ""))
	}
	n.gateway(l, d.Gateway4)
	n.gateway(l, d.Gateway6)
	l.DNS = n.addresses(d.Nameservers.Addresses)
	l.Search = domains(d.Nameservers.Search)
	const mainTable = 254
	for _, r := range d.Routes {
		if cmp.Or(r.Table, mainTable) != mainTable || cmp.Or(r.Type, "unicast") != "unicast" {
			n.fail("%.20s: the route to %.50s has a table or a type, which is not supported", l.id, r.To)
		}
		n.route(l, n.destination(r.To, "", r.Via), r.Via, r.Metric)
	}
}
