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

// NewVeth describes a veth pair that connects the thread's namespace to a bridge in c's.
type NewVeth struct {
	Name, Bridge string
	// Hairpin lets frames leave by the port that they came from. It is needed only
	// where the kernel passes bridged frames to the packet filter, and so translates
	// an endpoint's connection to itself on the bridge.
	Hairpin bool
	// Isolated ports of a bridge do not reach each other.
	Isolated bool
	Peer     string
	Address  netip.Prefix
	// More are further addresses of the peer.
	More []netip.Prefix
	// Gateway gets the default route, if it is valid.
	Gateway netip.Addr
	MAC     net.HardwareAddr
	MTU     int
}

// AddVeth makes the pair. The thread must be in the namespace that gets the
// peer.
func (c *Conn) AddVeth(v NewVeth) error {
	self, err := os.Open("/proc/thread-self/ns/net")
	if err != nil {
		return err
	}
	defer func() { _ = self.Close() }()
	br, err := c.h.LinkByName(v.Bridge)
	if err != nil {
		return fmt.Errorf("find bridge %s: %w", v.Bridge, err)
	}
	// A device has IPv6 only if it is given such an address.
	if err = Sysctl("net/ipv6/conf/default/disable_ipv6", "1"); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	pair := &netlink.Veth{
		LinkAttrs: netlink.LinkAttrs{
			Name: v.Name, MTU: v.MTU, TxQLen: -1, Flags: net.FlagUp, MasterIndex: br.Attrs().Index,
		},
		PeerName: v.Peer, PeerNamespace: netlink.NsFd(self.Fd()), PeerHardwareAddr: v.MAC, PeerMTU: uint32(v.MTU), PeerTxQLen: -1,
	}
	if err = c.h.LinkAdd(pair); err != nil {
		return fmt.Errorf("add veth %s: %w", v.Name, err)
	}
	if err = c.setPortModes(device(pair), v.Hairpin, v.Isolated); err != nil {
		return err
	}
	if err = v.setPeer(); err != nil {
		return err
	}
	if err = c.syncCarrier(v.Name, v.Bridge); err != nil {
		return err
	}
	if v.Address.Addr().Is6() {
		return nil
	}
	// The neighbour entry is set, since other hosts may still send to the former owner
	// of the address. Without it, the kernel would report it missing, or wait a second.
	err = c.h.NeighSet(&netlink.Neigh{
		LinkIndex: br.Attrs().Index, IP: v.Address.Addr().AsSlice(), HardwareAddr: v.MAC, State: netlink.NUD_STALE,
	})
	if err != nil {
		return fmt.Errorf("set neighbour %s: %w", v.Address.Addr(), err)
	}
	return nil
}

// setPeer sets up the peer in the thread's namespace.
func (v NewVeth) setPeer() error {
	return onDevice(v.Peer, func(c *Conn, peer netlink.Link) error {
		if err := Loopback(); err != nil {
			return err
		}
		if err := c.setUpNew(device(peer), append([]netip.Prefix{v.Address}, v.More...)); err != nil || !v.Gateway.IsValid() {
			return err
		}
		return SetDefaultRoute(v.Peer, v.Gateway)
	})
}

// RestorePort puts a device of [Conn.AddVeth] back on its bridge. The kernel forgets a port's modes when it leaves
// the bridge, so the device is down until it has them again: an isolated container reaches no other in between, and an
// interrupted call leaves a device that is visibly broken.
func (c *Conn) RestorePort(port, bridge Device, hairpin, isolated bool) error {
	if err := c.h.LinkSetDown(port.link()); err != nil {
		return fmt.Errorf("set %s down: %w", port.Name, err)
	}
	if err := c.h.LinkSetMasterByIndex(port.link(), bridge.Index); err != nil {
		return fmt.Errorf("put %s on %s: %w", port.Name, bridge.Name, err)
	}
	if err := c.setPortModes(port, hairpin, isolated); err != nil {
		return err
	}
	if err := c.SetUp(port); err != nil {
		return err
	}
	return c.syncCarrier(bridge.Name)
}

// setPortModes turns on the modes that [NewVeth] describes.
func (c *Conn) setPortModes(port Device, hairpin, isolated bool) error {
	if hairpin {
		if err := c.h.LinkSetHairpin(port.link(), true); err != nil {
			return wrapSet("hairpin", port, err)
		}
	}
	if isolated {
		return wrapSet("isolation", port, c.h.LinkSetIsolated(port.link(), true))
	}
	return nil
}
