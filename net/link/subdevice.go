// SPDX-License-Identifier: Apache-2.0

package link

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"

	"github.com/vishvananda/netlink"
)

// Subdevice describes a macvlan or ipvlan device, whose parent is in c's namespace.
type Subdevice struct {
	Kind, Name, Parent string
	// Mode and MAC are those of a macvlan device. The default mode is bridge.
	Mode      string
	MAC       net.HardwareAddr
	MTU       int // 0 means the parent's
	Addresses []netip.Prefix
}

// AddSubdevice makes the device in the thread's namespace.
func (c *Conn) AddSubdevice(s Subdevice) error {
	// The kernel may look for the name in the parent's namespace, where eth0 is taken.
	const temporary = "skep-new"
	self, err := os.Open("/proc/thread-self/ns/net")
	if err != nil {
		return err
	}
	defer func() { _ = self.Close() }()
	parent, err := c.h.LinkByName(s.Parent)
	if err != nil {
		return fmt.Errorf("find parent interface %s: %w", s.Parent, err)
	}
	attrs := netlink.LinkAttrs{
		Name: temporary, ParentIndex: parent.Attrs().Index, Namespace: netlink.NsFd(self.Fd()),
		MTU: s.MTU, TxQLen: -1, HardwareAddr: s.MAC,
	}
	if err = c.h.LinkAdd(s.link(attrs)); err != nil {
		return fmt.Errorf("add %s device on %s: %w", s.Kind, s.Parent, err)
	}
	return onDevice(temporary, func(inside *Conn, l netlink.Link) error {
		d := device(l)
		d.Name = s.Name
		err := wrapSet("name", d, inside.h.LinkSetName(l, s.Name))
		if err == nil {
			err = inside.setUpNew(d, s.Addresses)
		}
		if err != nil {
			return errors.Join(err, inside.h.LinkDel(l))
		}
		return nil
	})
}

func (s Subdevice) link(attrs netlink.LinkAttrs) netlink.Link {
	if s.Kind == "ipvlan" {
		return &netlink.IPVlan{LinkAttrs: attrs, Mode: netlink.IPVLAN_MODE_L2}
	}
	mode, ok := map[string]netlink.MacvlanMode{
		"private": netlink.MACVLAN_MODE_PRIVATE, "vepa": netlink.MACVLAN_MODE_VEPA, "passthru": netlink.MACVLAN_MODE_PASSTHRU,
	}[s.Mode]
	if !ok {
		mode = netlink.MACVLAN_MODE_BRIDGE
	}
	return &netlink.Macvlan{LinkAttrs: attrs, Mode: mode}
}
