// SPDX-License-Identifier: Apache-2.0

package ingress

import (
	"golang.org/x/sys/unix"

	"skep/net/nft"
	"skep/net/publish"
)

// withPrivate keeps strangers from the private ports on IPv4. The rules are in the table that leads those ports to the
// router, so no port is ever published without them.
func withPrivate(node nft.Table, c Config, s State) nft.Table {
	var ports []nft.Rule
	for _, port := range s.privatePorts() {
		ports = append(ports, publish.ToTCP(c.Sandbox, port))
	}
	return publish.WithPrivate(node, nft.Forward, ports, s.Nodes)
}

// planRelays returns the table that does the same on IPv6, where the proxy has a socket for each port. It has no chains
// if no port is private.
func planRelays(c Config, s State) nft.Table {
	var ports []nft.Rule
	for _, port := range s.privatePorts() {
		ports = append(ports, nft.Rule{}.NotIfName("lo").Proto(unix.IPPROTO_TCP).DestinationPort(port))
	}
	return publish.WithPrivate(nft.Table{Family: nft.IPv6, Name: planNode(c, nil).Name}, nft.Input, ports, s.Nodes)
}

func (s State) privatePorts() (ports []uint16) {
	for _, p := range s.Published {
		if p.Private {
			ports = append(ports, p.Port)
		}
	}
	return ports
}

// guardRelays makes the kernel have the table of planRelays, or none if that is empty.
func (m *Mesh) guardRelays() error {
	t := &m.relays
	t.wanted = planRelays(m.config, m.state)
	if len(t.wanted.Chains) > 0 || t.upToDate() {
		return t.set(m.filter)
	}
	_, exists, err := m.filter.Read(t.wanted.Family, t.wanted.Name)
	if exists || err != nil { // every transaction makes the node compare its other tables again
		err = m.filter.Delete(t.wanted.Family, t.wanted.Name)
	}
	t.current, t.known = t.wanted, err == nil
	return err
}
