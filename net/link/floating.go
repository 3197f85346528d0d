// SPDX-License-Identifier: Apache-2.0

package link

import (
	"net/netip"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// FloatingLifetime is how long the kernel keeps a floating address that is not renewed.
const FloatingLifetime = 10 * time.Second

// FloatingAddr returns a floating address in the form in which a card gets it. It has no subnet and is
// deprecated, so the kernel does not choose it as a source. It skips duplicate address detection.
func FloatingAddr(a netip.Addr) *netlink.Addr {
	addr := &netlink.Addr{
		IPNet:    IPNet(netip.PrefixFrom(a, a.BitLen())),
		Flags:    unix.IFA_F_NOPREFIXROUTE,
		ValidLft: int(FloatingLifetime / time.Second),
	}
	if a.Is6() {
		addr.Flags |= unix.IFA_F_NODAD
	}
	return addr
}

// IsFloating reports whether an address of the kernel has the form of [FloatingAddr]. Such an address is
// not the machine's own.
func IsFloating(a netlink.Addr) bool {
	p, ok := prefix(a.IPNet)
	if !ok || !p.IsSingleIP() || a.Flags&unix.IFA_F_PERMANENT != 0 {
		return false
	}
	want := FloatingAddr(p.Addr())
	return a.Flags&want.Flags == want.Flags && a.PreferedLft == 0 && a.ValidLft <= want.ValidLft
}
