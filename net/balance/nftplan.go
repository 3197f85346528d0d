// SPDX-License-Identifier: Apache-2.0

package balance

import (
	"golang.org/x/sys/unix"

	"skep/net/nft"
)

// The table has a map for each family, from an address, protocol and port to the
// chain of a service, and a chain that looks packets up in them.
const (
	services4   = "services4"
	services6   = "services6"
	lookupChain = "services"
)

// planNFT returns the table that balances the services by address translation.
//
// Only the first packet of a connection passes these rules. Connection tracking
// translates all others like the first. So a new table affects new connections only.
func planNFT(c Config, services []service) nft.Table {
	t := baseTable(c)
	for _, s := range services {
		t.Chains = append(t.Chains, nft.Chain{Name: s.key.String(), Rules: translation(s)})
		addToMap(&t, s.key, s.key.String())
	}
	return t
}

// baseTable returns the table without services.
func baseTable(c Config) nft.Table {
	hook := nft.Chain{
		Name: "output", Hook: &nft.Hook{Type: "nat", Point: nft.Output, Priority: -100},
		// A chain for NAT sees only first packets anyway. But the match keeps connection tracking on for both families. The
		// rules of services would turn it on and off, and the kernel walks all connections of the machine at each start.
		Rules: []nft.Rule{entry(c).First().Jump(lookupChain)},
	}
	if c.Where == Forwarded {
		hook.Name, hook.Hook.Point = "prerouting", nft.Prerouting
	}
	return nft.Table{
		Family: nft.Inet, Name: c.Table,
		Maps:   []nft.Map{{Name: services4, Width: nft.WidthIPv4}, {Name: services6, Width: nft.WidthIPv6}},
		Chains: []nft.Chain{hook, {Name: lookupChain, Rules: lookup(c.Where)}},
	}
}

// entry returns the beginning of a rule that matches only the packets that are
// balanced.
func entry(c Config) nft.Rule {
	if c.Where == Forwarded && c.Device != "" {
		return nft.Rule{}.IfName(c.Device)
	}
	return nft.Rule{}
}

// lookup returns the rules that find the service of a packet. A service with a
// protocol and port precedes one for all ports of the same address, and that one
// precedes a service for any address.
func lookup(where Where) []nft.Rule {
	v4, v6 := nft.Rule{}.Is4(), nft.Rule{}.Is6()
	rules := []nft.Rule{
		v4.ByKey(services4, nft.DestIPv4, nft.Protocol, nft.DestPort),
		v4.ByKey(services4, nft.DestIPv4, nft.Protocol, nft.NoPort),
		v4.ByKey(services4, nft.DestIPv4, nft.NoProtocol, nft.NoPort),
		v6.ByKey(services6, nft.DestIPv6, nft.Protocol, nft.DestPort),
		v6.ByKey(services6, nft.DestIPv6, nft.Protocol, nft.NoPort),
		v6.ByKey(services6, nft.DestIPv6, nft.NoProtocol, nft.NoPort),
	}
	if where == Forwarded {
		rules = append(rules,
			v4.ToLocal().ByKey(services4, nft.NoIPv4, nft.Protocol, nft.DestPort),
			v6.ToLocal().ByKey(services6, nft.NoIPv6, nft.Protocol, nft.DestPort))
	}
	return rules
}

// addToMap adds an element that sends packets with the key to the chain.
func addToMap(t *nft.Table, k key, chain string) {
	m := &t.Maps[0]
	if k.address.Is6() {
		m = &t.Maps[1]
	}
	m.Elements = append(m.Elements, nft.Element{Key: nft.PortKey(k.address, k.proto, k.port), Chain: chain})
}

// translation returns the rules for new connections to a service.
func translation(s service) []nft.Rule {
	var r nft.Rule
	switch len(s.live) {
	case 0:
	case 1:
		return []nft.Rule{r.Translate(s.live)}
	default:
		// The first rule chooses a backend in a map. If the table is replaced while a
		// packet is in this chain, the packet finds the old map empty. The second rule
		// needs no map: without it the packet would pass untranslated.
		return []nft.Rule{r.Translate(s.live), r.Translate(s.live[:1])}
	}
	return []nft.Rule{
		// A TCP packet without SYN belongs to a connection that was cut. No backend
		// is left to answer it with a reset, so it is redirected to this machine,
		// which does.
		r.Proto(unix.IPPROTO_TCP).NotSYN().Redirect(),
		r.Drop(),
	}
}
