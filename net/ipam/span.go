// SPDX-License-Identifier: Apache-2.0

package ipam

import (
	"encoding/binary"
	"math"
	"net/netip"

	"github.com/containerd/errdefs"

	"skep/store/errkind"
)

// Span is a range of addresses of one family, First and Last included.
type Span struct{ First, Last netip.Addr }

// Hosts returns the host addresses of a subnet, limited to those in within if it is
// valid. The first address of a subnet is no host address, nor is the last one of
// IPv4, the broadcast address, except in a [PointToPoint] subnet.
func Hosts(subnet, within netip.Prefix) (Span, error) {
	if !subnet.IsValid() || subnet.Addr().Is4In6() || subnet.Bits() > subnet.Addr().BitLen()-2 && !PointToPoint(subnet) {
		return Span{}, errkind.Errorf(errdefs.ErrInvalidArgument, "subnet %s: must have at least four addresses, or be an IPv4 /31", subnet)
	}
	subnet = subnet.Masked()
	s := Span{First: subnet.Addr().Next(), Last: Last(subnet)}
	if PointToPoint(subnet) {
		s.First = subnet.Addr()
	} else if subnet.Addr().Is4() {
		s.Last = s.Last.Prev()
	}
	if !within.IsValid() {
		return s, nil
	}
	within = within.Masked()
	if within.Bits() < subnet.Bits() || !subnet.Contains(within.Addr()) {
		return Span{}, errkind.Errorf(errdefs.ErrInvalidArgument, "range %s: not in subnet %s", within, subnet)
	}
	if s.First.Less(within.Addr()) {
		s.First = within.Addr()
	}
	if last := Last(within); last.Less(s.Last) {
		s.Last = last
	}
	if s.Last.Less(s.First) {
		return Span{}, errkind.Errorf(errdefs.ErrInvalidArgument, "range %s: contains no host address of subnet %s", within, subnet)
	}
	return s, nil
}

// PointToPoint reports whether a subnet is a /31 of IPv4, whose two addresses are both hosts (RFC 3021).
func PointToPoint(subnet netip.Prefix) bool { return subnet.Addr().Is4() && subnet.Bits() == 31 }

// Contains reports whether an address is in the span.
func (s Span) Contains(a netip.Addr) bool {
	return a.BitLen() == s.First.BitLen() && !a.Less(s.First) && !s.Last.Less(a)
}

// Len returns the number of addresses, at most the largest uint64.
func (s Span) Len() uint64 {
	first, last := s.First.As16(), s.Last.As16()
	high := binary.BigEndian.Uint64(last[:]) - binary.BigEndian.Uint64(first[:])
	low, borrow := binary.BigEndian.Uint64(last[8:])-binary.BigEndian.Uint64(first[8:]), uint64(0)
	if binary.BigEndian.Uint64(last[8:]) < binary.BigEndian.Uint64(first[8:]) {
		borrow = 1
	}
	if high-borrow > 0 || low == math.MaxUint64 {
		return math.MaxUint64
	}
	return low + 1
}
