// SPDX-License-Identifier: Apache-2.0

package publish

import (
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"skep/net/nft"
)

// Subnet is a subnet on a bridge. By default its containers reach each other and, with the
// node's address, other machines. They are reached only by the node's published ports.
type Subnet struct {
	Bridge string
	Prefix netip.Prefix
	// Internal forwards nothing to or from the bridge, and NoICC nothing within it.
	Internal, NoICC bool
	// NoMasquerade leaves the source of outgoing connections as it is. Otherwise it
	// becomes Source, if that is valid.
	NoMasquerade bool
	Source       netip.Addr
	// Unprotected lets other networks reach all ports at the containers' own addresses.
	// Routed lets them reach the published ones there, and send ICMP. Trusted opens the published
	// ones to some devices.
	Unprotected, Routed bool
	Trusted             []string
}

// Plan6 returns the table for IPv6. It has no chains if no bridge has IPv6.
func Plan6(n Network, endpoints []Endpoint) nft.Table {
	t := nft.Table{Family: nft.IPv6, Name: n.Table}
	subnets := ofFamily(append([]Subnet{{Bridge: n.Bridge, Prefix: n.Subnet6}}, n.Others...), netip.Addr.Is6)
	if len(subnets) == 0 {
		return t
	}
	var r nft.Rule
	t.Maps = []nft.Map{{Name: byAddress, Width: nft.WidthIPv6}, {Name: byPort, Width: nft.WidthPort}}
	t.Chains = append([]nft.Chain{
		nft.BaseChain("prerouting", "nat", nft.Prerouting, -100, r.ToLocal().Jump(published)),
		nft.BaseChain("output", "nat", nft.Output, -100, r.ToLocal().Jump(published)),
		forward(subnets, endpoints),
		postrouting(subnets),
		{Name: published, Rules: []nft.Rule{
			// The kernel would lose these connections. It refuses them if they are left alone, so a
			// client of "localhost" goes on to 127.0.0.1 at once.
			r.To(netip.MustParsePrefix("::1/128")).Accept(), r.To(netip.MustParsePrefix("fe80::/10")).Accept(),
			r.ByKey(byAddress, nft.DestIPv6, nft.Protocol, nft.DestPort), r.ByPort(byPort),
		}},
	}, confinement(n, subnets)...)
	return withPrivatePorts(withBindings(t, endpoints), n, endpoints)
}

func ofFamily(all []Subnet, is func(netip.Addr) bool) []Subnet {
	return slices.DeleteFunc(slices.Clone(all), func(s Subnet) bool { return !is(s.Prefix.Addr()) })
}

// withoutIPv4 returns the rules that drop IPv4 from bridges that have only IPv6.
func (n Network) withoutIPv4() (rules []nft.Rule) {
	for _, s := range n.Others {
		if !slices.ContainsFunc(n.Others, func(o Subnet) bool { return o.Bridge == s.Bridge && o.Prefix.Addr().Is4() }) {
			rules = append(rules, nft.Rule{}.IfName(s.Bridge).Drop())
		}
	}
	return rules
}

// forward returns the chain that isolates the bridges. Internal ones come first, so that
// no other bridge accepts their packets.
func forward(subnets []Subnet, endpoints []Endpoint) nft.Chain {
	var internal, rules []nft.Rule
	for _, s := range subnets {
		to := nft.Rule{}.OutName(s.Bridge)
		if s.Internal {
			internal = append(internal, nft.Rule{}.IfName(s.Bridge).NotOutName(s.Bridge).Drop())
		} else {
			rules = append(rules, to.Established().Accept(), to.Translated().Accept())
		}
		if s.NoICC {
			rules = append(rules, to.IfName(s.Bridge).Drop())
		}
		if s.Internal || !s.Unprotected {
			rules = append(append(rules, s.direct(endpoints)...), to.NotIfName(s.Bridge).Drop())
		}
	}
	return nft.BaseChain("forward", "filter", nft.Forward, 0, append(internal, rules...)...)
}

// direct returns the rules that accept published ports at the containers' own addresses.
func (s Subnet) direct(endpoints []Endpoint) (rules []nft.Rule) {
	var sources []nft.Rule
	for _, name := range s.Trusted {
		sources = append(sources, nft.Rule{}.IfName(name))
	}
	if s.Routed {
		sources = []nft.Rule{{}}
		icmp := uint8(unix.IPPROTO_ICMP)
		if s.Prefix.Addr().Is6() {
			icmp = unix.IPPROTO_ICMPV6
		}
		rules = append(rules, nft.Rule{}.OutName(s.Bridge).Proto(icmp).Accept())
	}
	for _, from := range sources {
		for _, e := range slices.SortedFunc(slices.Values(endpoints), func(x, y Endpoint) int { return x.Address.Compare(y.Address) }) {
			if !s.Prefix.Contains(e.Address) {
				continue
			}
			to := from.To(netip.PrefixFrom(e.Address, e.Address.BitLen()))
			for _, p := range e.Ports {
				rules = append(rules, to.Proto(nodePort(p).Number()).DestinationPort(p.Container).Accept())
			}
		}
	}
	return rules
}

// postrouting returns the chain that translates sources.
func postrouting(subnets []Subnet) nft.Chain {
	var rules []nft.Rule
	for _, s := range subnets {
		if s.Internal {
			continue
		}
		to := nft.Rule{}.OutName(s.Bridge)
		if s.Prefix.Addr().Is4() {
			rules = append(rules, to.From(Loopback()).Masquerade())
		}
		// This is between two endpoints, by the node: the reply must pass the node, too.
		rules = append(rules, to.From(s.Prefix).Translated().Masquerade())
		switch out := (nft.Rule{}).NotOutName(s.Bridge).From(s.Prefix); {
		case s.NoMasquerade || s.Routed:
		case s.Source.IsValid():
			rules = append(rules, out.TranslateSource(s.Source))
		default:
			rules = append(rules, out.Masquerade())
		}
	}
	return nft.BaseChain("postrouting", "nat", nft.Postrouting, 100, rules...)
}
