package seed

import (
	"cmp"
	"strconv"
	"strings"

	"skep/admin/config"
)

// stanza is an "iface" of /etc/network/interfaces with its options.
type stanza struct {
	name, family, method string
	options              map[string][]string // with - in place of _
}

func (s stanza) option(name string) string { return cmp.Or(s.options[name]...) }

func stanzas(text []byte) (all []stanza) {
	for line := range strings.Lines(string(text)) {
		line, _, _ = strings.Cut(line, "#")
		switch w := strings.Fields(line); {
		case len(w) == 4 && w[0] == "iface":
			all = append(all, stanza{w[1], w[2], w[3], map[string][]string{}})
		case len(w) > 1 && len(all) > 0:
			all[len(all)-1].options[strings.ReplaceAll(w[0], "_", "-")] = w[1:]
		}
	}
	return all
}

// parseENI reads cards in the format of Debian's /etc/network/interfaces. Proxmox writes
// a user's network-config to the same file, so it reads that, too.
func parseENI(text []byte, n *network) error {
	all := stanzas(text)
	if len(all) == 0 {
		return parseNetworkConfig(text, n)
	}
	for _, s := range all {
		n.dns = append(n.dns, n.addresses(s.options["dns-nameservers"])...)
		n.search = append(n.search, domains(s.options["dns-search"])...)
		if s.method != "loopback" {
			n.stanza(s)
		}
	}
	return nil
}

func (n *network) stanza(s stanza) {
	name, _, _ := strings.Cut(s.name, ":") // eth0:1 is a further address of eth0
	if strings.Contains(name, ".") || cmp.Or(s.option("bond-mode"), s.option("bond-master"), s.option("vlan-raw-device"), s.option("bridge-ports")) != "" {
		n.fail("%.20s: bonds, VLANs and bridges are not supported in this format; use network-config instead", name)
	}
	l := n.find(name)
	if l == nil {
		l = n.add(name, config.Interface{Name: name})
	}
	if w := s.options["hwaddress"]; len(w) > 0 {
		l.MAC = w[len(w)-1]
	}
	if mtu, err := strconv.Atoi(s.option("mtu")); err == nil {
		l.MTU = mtu
	}
	kind := cmp.Or(map[string]string{"inet6 dhcp": "dhcp6", "inet6 auto": "ipv6_slaac"}[s.family+" "+s.method], s.method)
	n.subnetV1(l, subnetV1{Type: kind, Address: s.option("address"), Netmask: s.option("netmask"), Gateway: s.option("gateway")})
}
