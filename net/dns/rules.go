// SPDX-License-Identifier: Apache-2.0

package dns

import (
	"fmt"
	"net/netip"

	"golang.org/x/sys/unix"

	"skep/net/nft"
)

// Table is the name of the nftables table in each container's namespace.
const Table = "skep-dns"

// beforeTracking is the priority of raw chains, which come before connection tracking.
const beforeTracking = -300

// portDNS is the port of DNS.
const portDNS = 53

// plan returns the table that leads queries to port 53 of [Address] to another port of
// that address, and lets the answers come from port 53. So the container can use port
// 53 of all its addresses itself. Packets are rewritten one by one, without connection
// tracking.
//
// While this program restarts, nobody serves the other port. Clients then see lost
// packets instead of a refusal, and try again instead of failing at once: the table
// drops TCP resets, and the kernel's errors about datagrams name the other port, so
// that they reach no socket.
func plan(port uint16) nft.Table {
	address := netip.PrefixFrom(netip.MustParseAddr(Address), 32)
	to, from := nft.Rule{}.To(address), nft.Rule{}.From(address)
	c := nft.Chain{Name: "output", Hook: &nft.Hook{Type: "filter", Point: nft.Output, Priority: beforeTracking}}
	for _, proto := range []uint8{unix.IPPROTO_UDP, unix.IPPROTO_TCP} {
		c.Rules = append(c.Rules, to.Proto(proto).DestinationPort(portDNS).SetDestinationPort(proto, port).Untracked())
	}
	c.Rules = append(c.Rules, from.Proto(unix.IPPROTO_TCP).SourcePort(port).Refused().Drop())
	for _, proto := range []uint8{unix.IPPROTO_UDP, unix.IPPROTO_TCP} {
		c.Rules = append(c.Rules, from.Proto(proto).SourcePort(port).SetSourcePort(proto, portDNS).Untracked())
	}
	return nft.Table{Name: Table, Chains: []nft.Chain{c}}
}

// repairTable repairs the table of the thread's namespace, if the ruleset has changed
// since the generation known. It reports whether the table was wrong.
func repairTable(port uint16, known uint32) (generation uint32, repaired bool, err error) {
	c, err := nft.Open()
	if err != nil {
		return 0, false, err
	}
	defer func() { _ = c.Close() }()
	if generation, err = c.Generation(); err != nil || generation == known {
		return generation, false, err
	}
	want := plan(port)
	have, exists, err := c.Read(want.Family, want.Name)
	if err != nil || have.String() == want.String() {
		return generation, false, err
	}
	write := c.Add
	if exists {
		write = c.Replace
	}
	if err = write(want); err != nil {
		return 0, false, fmt.Errorf("redirect port %d to port %d: %w", portDNS, port, err)
	}
	generation, err = c.Generation()
	return generation, true, err
}
