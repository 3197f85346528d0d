package seed

import (
	"cmp"
	"encoding/json"
	"fmt"

	"skep/admin/config"
)

// networkData is OpenStack's network_data.json.
type networkData struct {
	Links []struct {
		ID, Type, Name string
		MAC            string `json:"ethernet_mac_address"`
		MTU            int
		Members        []string `json:"bond_links"`
		Mode           string   `json:"bond_mode"`
		VLANLink       string   `json:"vlan_link"`
		VLANID         int      `json:"vlan_id"`
	}
	Networks []struct {
		Type, Link, Netmask, Gateway string
		Address                      string `json:"ip_address"`
		Routes                       []routeV1
		Services                     services
		DNS                          []string `json:"dns_nameservers"`
		Search                       []string `json:"dns_search"`
	}
	Services services
}

type services []struct{ Type, Address string }

func (all services) dns() (out []string) {
	for _, s := range all {
		if s.Type == "dns" {
			out = append(out, s.Address)
		}
	}
	return out
}

func parseNetworkData(text []byte, n *network) error {
	var data networkData
	if err := json.Unmarshal(text, &data); err != nil {
		return err
	}
	n.linksOpenStack(data)
	types := map[string]string{"ipv4": "static", "ipv6": "static", "ipv4_dhcp": "dhcp4", "ipv6_dhcp": "dhcp6"}
	for _, s := range data.Networks {
		l := n.find(s.Link)
		if l == nil {
			return fmt.Errorf("a network in OpenStack's network data refers to the link %.50q, which is not listed under 'links'", s.Link)
		}
		n.subnetV1(l, subnetV1{
			Type: cmp.Or(types[s.Type], s.Type), Address: s.Address, Netmask: s.Netmask, Gateway: s.Gateway,
			Routes: s.Routes, DNS: append(s.DNS, s.Services.dns()...), Search: s.Search,
		})
	}
	n.dns = n.addresses(data.Services.dns())
	return nil
}

func (n *network) linksOpenStack(data networkData) {
	bonds := 0
	for _, d := range data.Links {
		l := n.add(d.ID, config.Interface{Name: d.Name, MTU: d.MTU})
		switch d.Type {
		case "bond":
			l.Name = cmp.Or(d.Name, fmt.Sprint("bond", bonds))
			l.Bond = bond(d.Members, d.Mode)
			bonds++
		case "vlan":
			l.Name = cmp.Or(d.Name, fmt.Sprint("vlan", d.VLANID))
			l.VLAN = &config.VLAN{ID: d.VLANID, On: d.VLANLink}
		default: // there is a type for each kind of virtual switch
			l.MAC = d.MAC
		}
	}
}
