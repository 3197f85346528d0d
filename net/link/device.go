// SPDX-License-Identifier: Apache-2.0

package link

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"strings"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// Device is a device as the kernel has it.
type Device struct {
	Name   string
	Index  int
	Kind   string // bridge, veth, vxlan, …
	Up     bool
	MTU    int
	MAC    net.HardwareAddr
	Master int    // the index of the bridge that it is a port of, or 0
	Vxlan  *Vxlan // of a device of that kind
}

// Devices returns the namespace's devices by name.
func (c *Conn) Devices() (map[string]Device, error) {
	all, err := List(c.h.LinkList)
	if err != nil {
		return nil, fmt.Errorf("list links: %w", err)
	}
	out := make(map[string]Device, len(all))
	for _, l := range all {
		out[l.Attrs().Name] = device(l)
	}
	return out, nil
}

// Device returns a device. The second result is false if it does not exist.
func (c *Conn) Device(name string) (Device, bool, error) {
	l, err := c.h.LinkByName(name)
	if notFound(err) {
		return Device{}, false, nil
	}
	if err != nil {
		return Device{}, false, fmt.Errorf("find link %s: %w", name, err)
	}
	return device(l), true, nil
}

func device(l netlink.Link) Device {
	a := l.Attrs()
	d := Device{
		Name: a.Name, Index: a.Index, Kind: l.Type(), Up: a.Flags&net.FlagUp != 0,
		MTU: a.MTU, MAC: a.HardwareAddr, Master: a.MasterIndex,
	}
	if v, ok := l.(*netlink.Vxlan); ok {
		local, _ := netip.AddrFromSlice(v.SrcAddr)
		d.Vxlan = &Vxlan{
			Name: a.Name, VNI: uint32(v.VxlanId), Port: uint16(v.Port), Local: local.Unmap(), MTU: a.MTU,
			Learning: v.Learning, Flooding: len(v.Group) > 0 && !v.Group.IsUnspecified(), NoProxy: !v.Proxy,
		}
	}
	return d
}

// AddBridge makes a bridge without an address, without VLANs and without multicast
// snooping.
func (c *Conn) AddBridge(name string, mac net.HardwareAddr, mtu int) error {
	err := c.h.LinkAdd(&netlink.Bridge{
		LinkAttrs:         netlink.LinkAttrs{Name: name, HardwareAddr: mac, MTU: mtu, TxQLen: -1},
		MulticastSnooping: new(false),
		// With VLANs, each forwarding entry would exist once for each VLAN.
		VlanDefaultPVID: new(uint16(0)),
	})
	if err != nil {
		return fmt.Errorf("add bridge %s: %w", name, err)
	}
	return nil
}

// SetMTU sets a device's MTU.
func (c *Conn) SetMTU(d Device, mtu int) error {
	return wrapSet("mtu", d, c.h.LinkSetMTU(d.link(), mtu))
}

// SetMAC sets a device's MAC.
func (c *Conn) SetMAC(d Device, mac net.HardwareAddr) error {
	return wrapSet("address", d, c.h.LinkSetHardwareAddr(d.link(), mac))
}

// SetUp sets a device up. When it returns, packets pass.
func (c *Conn) SetUp(d Device) error {
	if err := c.h.LinkSetUp(d.link()); err != nil {
		return fmt.Errorf("set %s up: %w", d.Name, err)
	}
	return c.syncCarrier(d.Name)
}

func (d Device) link() netlink.Link {
	return &netlink.Dummy{LinkAttrs: netlink.LinkAttrs{Name: d.Name, Index: d.Index}}
}

func wrapSet(what string, d Device, err error) error {
	if err != nil {
		return fmt.Errorf("set %s of %s: %w", what, d.Name, err)
	}
	return nil
}

// Addresses returns the addresses of a device.
func (c *Conn) Addresses(d Device) ([]netip.Prefix, error) {
	list, err := List(func() ([]netlink.Addr, error) { return c.h.AddrList(d.link(), unix.AF_UNSPEC) })
	if err != nil {
		return nil, fmt.Errorf("list addresses of %s: %w", d.Name, err)
	}
	var out []netip.Prefix
	for _, a := range list {
		if p, ok := prefix(a.IPNet); ok {
			out = append(out, p)
		}
	}
	return out, nil
}

// AddAddress adds an address to a device, without duplicate address detection.
func (c *Conn) AddAddress(d Device, p netip.Prefix) error {
	a := &netlink.Addr{IPNet: IPNet(p)}
	if p.Addr().Is6() {
		a.Flags = unix.IFA_F_NODAD
	}
	if err := c.h.AddrReplace(d.link(), a); err != nil {
		return fmt.Errorf("add address %s: %w", p, err)
	}
	return nil
}

// RemoveAddress removes an address from a device.
func (c *Conn) RemoveAddress(d Device, p netip.Prefix) error {
	err := c.h.AddrDel(d.link(), &netlink.Addr{IPNet: IPNet(p)})
	if err != nil && !errors.Is(err, unix.EADDRNOTAVAIL) {
		return fmt.Errorf("remove address %s: %w", p, err)
	}
	return nil
}

// IPv6LinkLocal returns the IPv6 link-local address that the kernel derives from a MAC.
func IPv6LinkLocal(mac net.HardwareAddr) netip.Addr {
	b := [16]byte{0: 0xfe, 1: 0x80, 11: 0xff, 12: 0xfe}
	if len(mac) == 6 {
		copy(b[8:11], mac[:3])
		copy(b[13:], mac[3:])
		b[8] ^= 2
	}
	return netip.AddrFrom16(b)
}

// EnableIPv6 enables or disables IPv6 on a device of the thread's namespace. If it is
// enabled, the device has only the addresses that it is given, and accepts no router
// advertisements.
func EnableIPv6(name string, enable bool) error {
	off := "1"
	if enable {
		off = "0"
	}
	for _, s := range []string{"addr_gen_mode=1", "accept_ra=0", "accept_redirects=0", "accept_dad=0", "dad_transmits=0", "disable_ipv6=" + off} {
		key, value, _ := strings.Cut(s, "=")
		err := Sysctl("net/ipv6/conf/"+name+"/"+key, value)
		if errors.Is(err, os.ErrNotExist) && !enable {
			return nil // the kernel has no IPv6
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// SetMTU sets the MTU of a device of the thread's namespace.
func SetMTU(name string, mtu int) error {
	return onDevice(name, func(c *Conn, l netlink.Link) error { return c.SetMTU(device(l), mtu) })
}
