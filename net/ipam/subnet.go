// SPDX-License-Identifier: Apache-2.0

package ipam

import (
	"net"
	"net/netip"
	"slices"

	"github.com/containerd/errdefs"

	"skep/store/errkind"
)

// Range is a block of addresses that is divided into subnets of one size.
type Range struct {
	Base netip.Prefix
	Bits int // the prefix length of the subnets
}

// NodeRanges returns the blocks for nodes' own networks. They are Docker's default
// blocks, divided into subnets of 4,094 hosts.
func NodeRanges() []Range {
	return []Range{
		{netip.MustParsePrefix("172.17.0.0/16"), 20},
		{netip.MustParsePrefix("172.18.0.0/15"), 20},
		{netip.MustParsePrefix("172.20.0.0/14"), 20},
		{netip.MustParsePrefix("172.24.0.0/13"), 20},
		{netip.MustParsePrefix("192.168.0.0/16"), 20},
	}
}

// FirstFree returns the first subnet of the ranges that overlaps none of taken.
func FirstFree(ranges []Range, taken []netip.Prefix) (netip.Prefix, error) {
	sorted := slices.DeleteFunc(slices.Clone(taken), func(p netip.Prefix) bool { return !p.IsValid() })
	slices.SortFunc(sorted, func(a, b netip.Prefix) int { return a.Masked().Addr().Compare(b.Masked().Addr()) })
	for _, r := range ranges {
		first := r.Base.Addr()
		if !r.Base.IsValid() || first.Is4In6() || r.Bits < r.Base.Bits() || r.Bits > first.BitLen()-2 {
			return netip.Prefix{}, errkind.Errorf(errdefs.ErrInvalidArgument, "address pool %s cannot be divided into /%d subnets", r.Base, r.Bits)
		}
		if s := firstFree(r, sorted); s.IsValid() {
			return s, nil
		}
	}
	return netip.Prefix{}, errkind.Errorf(errdefs.ErrResourceExhausted, "address pools: no subnet is free: remove unused networks with 'docker network prune', or specify a subnet for the network")
}

// firstFree searches one range. taken is sorted by first address.
func firstFree(r Range, taken []netip.Prefix) netip.Prefix {
	s := netip.PrefixFrom(r.Base.Masked().Addr(), r.Bits)
	for _, t := range taken {
		if !t.Overlaps(s) {
			if s.Addr().Less(t.Addr()) {
				break
			}
			continue
		}
		// The search continues after the larger of the two, to skip a large block at once.
		if t.Bits() > s.Bits() {
			t = s
		}
		if s = netip.PrefixFrom(Last(t).Next(), r.Bits); !s.IsValid() || !r.Base.Contains(s.Addr()) {
			return netip.Prefix{}
		}
	}
	return s
}

// Last returns a subnet's last address, which is the broadcast address of IPv4.
func Last(s netip.Prefix) netip.Addr {
	b := s.Addr().AsSlice()
	for i := range b {
		if host := 8*(i+1) - s.Bits(); host > 0 {
			b[i] |= byte(1<<min(host, 8) - 1)
		}
	}
	last, _ := netip.AddrFromSlice(b) // b has a valid length
	return last
}

// MAC returns the MAC of an IPv4 address: 02:42 and the address. So neighbour entries
// stay valid when another container gets the address.
func MAC(a netip.Addr) net.HardwareAddr {
	b := a.As4()
	return net.HardwareAddr{0x02, 0x42, b[0], b[1], b[2], b[3]}
}
