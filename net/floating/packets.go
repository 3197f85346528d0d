// SPDX-License-Identifier: Apache-2.0

package floating

import (
	"bytes"
	"encoding/binary"
	"net"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"
)

const (
	macSize = 6

	// ARP for IPv4 on Ethernet (RFC 826): types and lengths, the operation, then the addresses.
	arpTypes     = "\x00\x01\x08\x00\x06\x04"
	arpRequest   = "\x00\x01"
	arpSenderIP  = 14
	arpTargetIP  = 24
	arpSize      = 28
	ethBroadcast = "\xff\xff\xff\xff\xff\xff"

	// Neighbour discovery (RFC 4861). Offsets count from the IPv6 header.
	ip6NextHeader    = 6
	ip6HopLimit      = 7
	ip6Size          = 40
	ndTarget         = ip6Size + 8
	ndSize           = ndTarget + 16
	ndSolicitation   = 135
	ndAdvertisement  = 136
	ndOverride       = 0x20
	ndTargetMAC      = 2
	ndOnLinkHopLimit = 255
)

// frame is the payload of an Ethernet frame, with its destination.
type frame struct {
	to      net.HardwareAddr
	payload []byte
}

// announcement makes the neighbours that have an entry for the address send to mac.
func announcement(a netip.Addr, mac net.HardwareAddr) frame {
	if a.Is4() {
		return arp(mac, a, a)
	}
	body := slices.Concat([]byte{ndAdvertisement, 0, 0, 0, ndOverride, 0, 0, 0}, a.AsSlice(), []byte{ndTargetMAC, 1}, mac)
	return icmp6(a, netip.IPv6LinkLocalAllNodes(), body)
}

// probe asks which card has the address. It has no sender's address, so it changes no neighbour's entry
// (RFC 5227, RFC 4862).
func probe(a netip.Addr, mac net.HardwareAddr) frame {
	if a.Is4() {
		return arp(mac, netip.IPv4Unspecified(), a)
	}
	b := a.As16()
	solicited := netip.AddrFrom16([16]byte{0: 0xff, 1: 2, 11: 1, 12: 0xff, 13: b[13], 14: b[14], 15: b[15]})
	return icmp6(netip.IPv6Unspecified(), solicited, slices.Concat([]byte{ndSolicitation, 0, 0, 0, 0, 0, 0, 0}, b[:]))
}

func arp(mac net.HardwareAddr, sender, target netip.Addr) frame {
	payload := slices.Concat([]byte(arpTypes+arpRequest), mac, sender.AsSlice(), make([]byte, macSize), target.AsSlice())
	return frame{net.HardwareAddr(ethBroadcast), payload}
}

// icmp6 returns a packet to a multicast group, and fills in the checksum of body.
func icmp6(from, group netip.Addr, body []byte) frame {
	addresses := slices.Concat(from.AsSlice(), group.AsSlice())
	sum := uint32(len(body) + unix.IPPROTO_ICMPV6)
	for word := range slices.Chunk(slices.Concat(addresses, body), 2) {
		sum += uint32(binary.BigEndian.Uint16(word))
	}
	for sum > 0xffff {
		sum = sum>>16 + sum&0xffff
	}
	binary.BigEndian.PutUint16(body[2:], ^uint16(sum))
	header := []byte{6 << 4, 0, 0, 0, 0, byte(len(body)), unix.IPPROTO_ICMPV6, ndOnLinkHopLimit}
	return frame{append(net.HardwareAddr{0x33, 0x33}, group.AsSlice()[12:]...), slices.Concat(header, addresses, body)}
}

// meaning is what a packet says of an address.
type meaning int

const (
	unrelated meaning = iota
	claimed           // the sender has the address
	probed            // the sender asks who has it
)

// meaningOf reads a packet. Probes for IPv6 count as unrelated, because the kernel answers them with an
// announcement.
func meaningOf(b []byte, a netip.Addr) meaning {
	has := func(offset int, want netip.Addr) bool { return bytes.HasPrefix(b[offset:], want.AsSlice()) }
	if a.Is6() {
		if len(b) >= ndSize && b[ip6NextHeader] == unix.IPPROTO_ICMPV6 && b[ip6HopLimit] == ndOnLinkHopLimit &&
			b[ip6Size] == ndAdvertisement && has(ndTarget, a) {
			return claimed
		}
		return unrelated
	}
	switch {
	case len(b) < arpSize || !bytes.HasPrefix(b, []byte(arpTypes)):
		return unrelated
	case has(arpSenderIP, a):
		return claimed
	case has(arpSenderIP, netip.IPv4Unspecified()) && has(arpTargetIP, a):
		return probed
	}
	return unrelated
}
