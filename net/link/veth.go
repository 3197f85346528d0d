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
	if v.Hairpin {
		if err = c.h.LinkSetHairpin(pair, true); err != nil {
			return fmt.Errorf("set hairpin of %s: %w", v.Name, err)
		}
	}
	if v.Isolated {
		if err = c.SetIsolated(v.Name); err != nil {
			return err
		}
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

// SetIsolated keeps a port from reaching the other isolated ports of its bridge.
func (c *Conn) SetIsolated(name string) error {
	d := Device{Name: name}
	return wrapSet("isolation", d, c.h.LinkSetIsolated(d.link(), true))
}
