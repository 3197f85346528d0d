// SPDX-License-Identifier: Apache-2.0

package attach

import (
	"fmt"
	"net"
	"net/netip"
	"strings"

	"github.com/vishvananda/netlink"

	"skep/net/firewall"
	"skep/net/link"
	"skep/net/nft"
)

// blockage is a firewall that does not forward what containers send.
type blockage struct {
	chain forwardChain
	ufw   bool
	// bridges is a device's name, or the beginning of names and a "+".
	bridges string
	// network is the name of the affected network, or empty for the default bridge, which all tasks use.
	network string
}

// problem returns a sentence with the command that lets containers out and replies back. With inbound,
// the command also opens all published ports. It returns "" for nil.
func (b *blockage) problem(inbound bool) string {
	if b == nil {
		return ""
	}
	who := "containers"
	if b.network != "" {
		who += " on network " + b.network
	}
	program, command := b.remedy(inbound)
	effect := "to allow that traffic, run"
	// If only a user's network is blocked, the firewall was set up before, and its open ports may be in use.
	if program == "firewalld" && !inbound && b.network == "" {
		effect, command = "to allow that traffic and keep published ports closed until you open them, run", closeInFirewalld(b.bridges)+" && "+command
	}
	return fmt.Sprintf("%s cannot reach other machines, because %s does not forward their packets; %s: %s", who, program, effect, command)
}

// closeInFirewalld returns the command that closes published ports. firewalld accepts translated connections before it
// looks at zones and policies, so only a direct rule can. Without iptables, such a rule would make its reload fail.
func closeInFirewalld(bridges string) string {
	return fmt.Sprintf("iptables -V && for ip in ipv4 ipv6; do firewall-cmd --permanent --direct --add-rule $ip filter FORWARD 1"+
		" ! -i %[1]s -o %[1]s -m conntrack --ctstate NEW -j REJECT; done", bridges)
}

func (b *blockage) remedy(inbound bool) (program, command string) {
	c := b.chain
	inIptables := c.Family == nft.IPv4 && c.Table == "filter"
	iptablesReplies, nftReplies := " -m conntrack --ctstate ESTABLISHED,RELATED", " ct state established,related"
	if inbound {
		iptablesReplies, nftReplies = "", ""
	}
	switch {
	case c.Table == "firewalld":
		return "firewalld", "firewall-cmd --permanent --zone=trusted --add-interface=" + b.bridges + " && firewall-cmd --reload"
	case inIptables && b.ufw && inbound:
		return "ufw", fmt.Sprintf("ufw route allow in on %[1]s && ufw route allow out on %[1]s", b.bridges)
	case inIptables && b.ufw: // it lets replies pass by itself
		return "ufw", "ufw route allow in on " + b.bridges
	case inIptables:
		return "chain " + c.Name + " of iptables",
			fmt.Sprintf("iptables -I %[1]s -i %[2]s -j ACCEPT && iptables -I %[1]s -o %[2]s%[3]s -j ACCEPT", c.Name, b.bridges, iptablesReplies)
	}
	chain := fmt.Sprintf("%s %s %s", c.Family, c.Table, c.Name)
	return "chain " + chain + " of nftables",
		fmt.Sprintf("nft insert rule %[1]s iifname '%[2]s' accept && nft insert rule %[1]s oifname '%[2]s'%[3]s accept",
			chain, strings.Replace(b.bridges, "+", "*", 1), nftReplies)
}

// blockedBridge finds a user's bridge that the rules keep in, although the default bridge passes.
// A probe would need one of the network's addresses, so this reads the rules.
func (p *prober) blockedBridge(gates []forwardChain) (b *blockage, err error) {
	out, err := link.DefaultDevice()
	if err != nil || out == nil {
		return nil, err
	}
	rules, err := firewall.Read()
	if err != nil {
		return nil, err
	}
	for _, n := range p.registry.allNetworks() {
		if n.bridge == "" || n.Name == onBridge || n.Internal || b != nil && b.network < n.Name {
			continue
		}
		for _, gate := range gates {
			if keepsIn(rules.Only(gate.Table, gate.Name), n, out) {
				b = &blockage{chain: gate, bridges: p.bridge.patternOf(n.bridge), network: n.Name}
				break
			}
		}
	}
	return b, nil
}

// keepsIn reports whether rules block HTTPS over IPv4 from a network to the internet.
func keepsIn(rules *firewall.Ruleset, n *nodeNetwork, out *net.Interface) bool {
	bridge, err := netlink.LinkByName(n.bridge)
	if err != nil {
		return false // it is being made or removed
	}
	for _, subnet := range n.Subnets() {
		if from := subnet.Addr().Next().Next(); from.Is4() {
			return rules.Judge(firewall.Packet{
				From: from, To: netip.AddrPortFrom(firewall.Stranger(from), 443),
				In: firewall.Device{Name: n.bridge, Index: bridge.Attrs().Index}, Out: firewall.Device{Name: out.Name, Index: out.Index},
			}) == firewall.Blocked
		}
	}
	return false
}

// patternOf returns a pattern for all bridges that the node names, unless the user has named this one.
func (b *defaultBridge) patternOf(bridge string) string {
	if strings.HasPrefix(bridge, b.Name) {
		return b.Name + "+"
	}
	return bridge
}
