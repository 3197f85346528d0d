// SPDX-License-Identifier: Apache-2.0

package link

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/container"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// DeviceSysctls applies settings such as net.ipv4.conf.IFNAME.forwarding=1 to a device in
// the thread's namespace.
func DeviceSysctls(device string, settings []string) error {
	for _, s := range settings {
		key, value, _ := strings.Cut(s, "=")
		path := strings.Replace(strings.ReplaceAll(key, ".", "/"), "IFNAME", device, 1)
		if err := Sysctl(path, value); err != nil {
			return fmt.Errorf("%s: %w", s, err)
		}
	}
	return nil
}

// onDevice calls f with a connection to the thread's namespace and a device there.
func onDevice(name string, f func(*Conn, netlink.Link) error) error {
	h, err := netlink.NewHandle(unix.NETLINK_ROUTE)
	if err != nil {
		return fmt.Errorf("open netlink: %w", err)
	}
	defer h.Close()
	l, err := h.LinkByName(name)
	if err != nil {
		return fmt.Errorf("find link %s: %w", name, err)
	}
	return f(&Conn{h: h}, l)
}

// setUpNew gives a new device its addresses and sets it up. The device announces them:
// its neighbours may know another MAC for them.
func (c *Conn) setUpNew(d Device, addrs []netip.Prefix) error {
	for _, a := range addrs {
		name := "net/ipv4/conf/" + d.Name + "/arp_notify"
		if a.Addr().Is6() {
			name = "net/ipv6/conf/" + d.Name + "/ndisc_notify"
		}
		if err := Sysctl(name, "1"); err != nil {
			return err
		}
	}
	return c.SetHost(d, d.MAC, addrs)
}

// SetDefaultRoute replaces the default route of the gateway's family in the thread's
// namespace.
func SetDefaultRoute(name string, gateway netip.Addr) error {
	return onDevice(name, func(c *Conn, l netlink.Link) error {
		if err := c.h.RouteReplace(&netlink.Route{LinkIndex: l.Attrs().Index, Gw: gateway.AsSlice()}); err != nil {
			return fmt.Errorf("set default route by %s: %w", gateway, err)
		}
		return nil
	})
}

// RemoveDevice removes a device of the thread's namespace.
func RemoveDevice(name string) error {
	err := onDevice(name, func(c *Conn, l netlink.Link) error { return c.h.LinkDel(l) })
	if err != nil && !notFound(err) {
		return fmt.Errorf("remove link %s: %w", name, err)
	}
	return nil
}

// Stats returns the counters of a device of the thread's namespace.
func Stats(name string) (stats container.NetworkStats, err error) {
	err = onDevice(name, func(c *Conn, _ netlink.Link) (err error) {
		stats, err = c.Stats(name)
		return err
	})
	return stats, err
}

// AddIPv6 gives a device of the thread's namespace an address and a default route. It leaves alone a device that has
// the address or is down, and a namespace that has IPv6 turned off.
func AddIPv6(name string, addr netip.Prefix, gateway netip.Addr) error {
	if off, err := os.ReadFile("/proc/sys/net/ipv6/conf/all/disable_ipv6"); err != nil || strings.TrimSpace(string(off)) == "1" {
		return err
	}
	return onDevice(name, func(c *Conn, l netlink.Link) error {
		d := device(l)
		have, err := c.Addresses(d)
		if err != nil || slices.Contains(have, addr) || l.Attrs().Flags&net.FlagUp == 0 {
			return err
		}
		if err := c.setUpNew(d, append(have, addr)); err != nil {
			return err
		}
		return SetDefaultRoute(name, gateway)
	})
}
