// SPDX-License-Identifier: Apache-2.0

package link

import (
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// DefaultDevice returns the device of the preferred default route of IPv4, or nil if there is none.
func DefaultDevice() (*net.Interface, error) { return defaultDevice(new(netlink.Handle)) }

func defaultDevice(h *netlink.Handle) (device *net.Interface, err error) {
	routes, err := List(func() ([]netlink.Route, error) {
		return h.RouteListFiltered(unix.AF_INET, &netlink.Route{}, netlink.RT_FILTER_DST)
	})
	if err != nil {
		return nil, fmt.Errorf("list routes: %w", err)
	}
	for _, r := range routes { // the kernel lists the lowest metric first
		if len(r.MultiPath) > 0 {
			r.LinkIndex = r.MultiPath[0].LinkIndex
		}
		if r.LinkIndex != 0 { // "unreachable default" has none
			l, err := h.LinkByIndex(r.LinkIndex)
			if err != nil {
				return nil, fmt.Errorf("find the device of the default route: %w", err)
			}
			return new(interfaceOf(l)), nil
		}
	}
	return device, nil
}

func interfaceOf(l netlink.Link) net.Interface {
	a := l.Attrs()
	return net.Interface{Index: a.Index, Name: a.Name, MTU: a.MTU, HardwareAddr: a.HardwareAddr, Flags: a.Flags}
}

// Assigned is an address of a device.
type Assigned struct {
	Prefix netip.Prefix
	Device net.Interface
}

// AllAssigned returns the addresses of all devices that are up, floating ones included.
func AllAssigned() (all []Assigned, err error) {
	devices, err := List(netlink.LinkList)
	if err != nil {
		return nil, fmt.Errorf("list interfaces: %w", err)
	}
	addrs, err := List(func() ([]netlink.Addr, error) { return netlink.AddrList(nil, unix.AF_UNSPEC) })
	if err != nil {
		return nil, fmt.Errorf("list addresses: %w", err)
	}
	byIndex := map[int]net.Interface{}
	for _, d := range devices {
		byIndex[d.Attrs().Index] = interfaceOf(d)
	}
	for _, a := range addrs {
		if p, ok := prefix(a.IPNet); ok && byIndex[a.LinkIndex].Flags&net.FlagUp != 0 {
			all = append(all, Assigned{Prefix: p, Device: byIndex[a.LinkIndex]})
		}
	}
	return all, nil
}

// HasPublicIPv6 reports whether a device that is up has a public IPv6 address. After an error it reports false. Unlike
// [AllAssigned] it does not list the devices, of which each container has one.
func HasPublicIPv6() bool {
	public := netip.MustParsePrefix("2000::/3")
	addrs, _ := List(func() ([]netlink.Addr, error) { return netlink.AddrList(nil, unix.AF_INET6) })
	return slices.ContainsFunc(addrs, func(a netlink.Addr) bool {
		if !public.Contains(Prefix(a.IPNet).Addr()) {
			return false
		}
		l, err := netlink.LinkByIndex(a.LinkIndex)
		return err == nil && l.Attrs().Flags&net.FlagUp != 0
	})
}
