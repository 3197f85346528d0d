// SPDX-License-Identifier: Apache-2.0

package link

import (
	"fmt"
	"net"
	"net/netip"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// Interface is a device with its addresses, other than floating ones.
type Interface struct {
	Name      string
	Up        bool
	MTU       int
	MAC       string
	Addresses []netip.Addr
	// HostOnly is set for a bridge that connects only local containers or VMs, such as docker0 or virbr0.
	HostOnly bool
}

// Interfaces returns the devices of the thread's namespace, in the kernel's order. In
// contrast to net.Interfaces, it notices if the kernel interrupted the list.
func Interfaces() ([]Interface, error) {
	links, err := List(netlink.LinkList)
	if err != nil {
		return nil, fmt.Errorf("list interfaces: %w", err)
	}
	addrs, err := List(func() ([]netlink.Addr, error) { return netlink.AddrList(nil, unix.AF_UNSPEC) })
	if err != nil {
		return nil, fmt.Errorf("list addresses: %w", err)
	}
	hasUplink := map[int]bool{}
	for _, l := range links {
		if kind := l.Type(); kind != "veth" && kind != "tuntap" && kind != "dummy" {
			hasUplink[l.Attrs().MasterIndex] = true
		}
	}
	out := make([]Interface, 0, len(links))
	for _, l := range links {
		a := l.Attrs()
		i := Interface{Name: a.Name, Up: a.Flags&net.FlagUp != 0, MTU: a.MTU, MAC: a.HardwareAddr.String()}
		i.HostOnly = l.Type() == "bridge" && !hasUplink[a.Index]
		for _, has := range addrs {
			if p, ok := prefix(has.IPNet); ok && has.LinkIndex == a.Index && !IsFloating(has) {
				i.Addresses = append(i.Addresses, p.Addr())
			}
		}
		out = append(out, i)
	}
	return out, nil
}

// MTUAt returns the MTU of the device that has an address, or 0. It does not list the devices, of which each container
// adds one.
func MTUAt(address netip.Addr) int {
	addrs, _ := List(func() ([]netlink.Addr, error) { return netlink.AddrList(nil, unix.AF_UNSPEC) }) // then no device has it
	for _, has := range addrs {
		if p, ok := prefix(has.IPNet); !ok || p.Addr() != address || IsFloating(has) {
			continue
		}
		if device, err := netlink.LinkByIndex(has.LinkIndex); err == nil {
			return device.Attrs().MTU
		}
	}
	return 0
}
