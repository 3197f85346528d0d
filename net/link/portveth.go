// SPDX-License-Identifier: Apache-2.0

package link

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// PortVeth describes a veth pair between a bridge and another namespace. The bridge
// does not learn at the port: it is told the MAC of the peer.
type PortVeth struct {
	Name, Bridge string
	Peer         string
	MAC          net.HardwareAddr
	MTU          int
	Addresses    []netip.Prefix
}

// AddPortVeth makes the pair, with the peer in the namespace pinned at path. When it
// returns, packets pass. If it fails, or the process dies, at most the port is left.
// It has passed no frame, and the caller has to remove it.
func (c *Conn) AddPortVeth(p PortVeth, path string) error {
	ns, err := os.Open(path)
	if err != nil {
		return fmt.Errorf("add veth %s: %w", p.Name, err)
	}
	defer func() { _ = ns.Close() }()
	br, err := c.h.LinkByName(p.Bridge)
	if err != nil {
		return fmt.Errorf("find bridge %s: %w", p.Bridge, err)
	}
	err = c.h.LinkAdd(&netlink.Veth{
		LinkAttrs: netlink.LinkAttrs{Name: p.Name, MTU: p.MTU, TxQLen: -1, MasterIndex: br.Attrs().Index},
		PeerName:  p.Peer, PeerNamespace: netlink.NsFd(ns.Fd()), PeerHardwareAddr: p.MAC, PeerMTU: uint32(p.MTU), PeerTxQLen: -1,
	})
	if err != nil {
		return fmt.Errorf("add veth %s: %w", p.Name, err)
	}
	if err := c.SetPort(p.Name, p.MAC); err != nil {
		return err
	}
	if err := Within(path, p.setPeer); err != nil {
		return err
	}
	return c.syncCarrier(p.Name)
}

// SetPort configures a port of a bridge: the bridge forwards frames for mac to it, and
// no others, and learns nothing from it.
func (c *Conn) SetPort(name string, mac net.HardwareAddr) error {
	port, ok, err := c.Device(name)
	if err != nil || !ok {
		return errors.Join(err, fmt.Errorf("find link %s: %w", name, unix.ENODEV))
	}
	if err := c.SetPortFlags(port, PortFlags{}); err != nil {
		return err
	}
	if err := c.Program(port.Index, []Entry{{Table: BridgeFDB, MAC: MAC(mac)}}, nil); err != nil {
		return err
	}
	if err := c.h.LinkSetUp(port.link()); err != nil {
		return fmt.Errorf("set %s up: %w", name, err)
	}
	return nil
}

// setPeer sets up the peer in the thread's namespace.
func (p PortVeth) setPeer() error {
	if err := p.solicitOften(); err != nil {
		return err
	}
	return onDevice(p.Peer, func(c *Conn, peer netlink.Link) error { return c.SetHost(device(peer), p.MAC, p.Addresses) })
}

// solicitOften makes the peer, in the thread's namespace, ask for a neighbour every
// 200 ms, five times as often as the kernel's default, and give up after the same
// three seconds. The node answers itself, as soon as it knows the neighbour.
func (p PortVeth) solicitOften() error {
	done := map[string]bool{}
	for _, a := range p.Addresses {
		family := "ipv4"
		if a.Addr().Is6() {
			family = "ipv6"
		}
		if done[family] {
			continue
		}
		done[family] = true
		for _, s := range []string{"retrans_time_ms=200", "mcast_solicit=15", "ucast_solicit=15"} {
			key, value, _ := strings.Cut(s, "=")
			if err := Sysctl("net/"+family+"/neigh/"+p.Peer+"/"+key, value); err != nil {
				return err
			}
		}
	}
	return nil
}

// HostAddresses returns the addresses of a device that is given addrs. If one of them
// is IPv6, the device also has a link-local address.
func HostAddresses(mac net.HardwareAddr, addrs []netip.Prefix) []netip.Prefix {
	out := slices.Clone(addrs)
	if slices.ContainsFunc(addrs, func(a netip.Prefix) bool { return a.Addr().Is6() }) {
		out = append(out, netip.PrefixFrom(IPv6LinkLocal(mac), 64))
	}
	return out
}

// SetHost gives a device of the thread's namespace these addresses, see
// [HostAddresses], and no others, and sets it up.
func (c *Conn) SetHost(d Device, mac net.HardwareAddr, addrs []netip.Prefix) error {
	want := HostAddresses(mac, addrs)
	speaks := slices.ContainsFunc(want, func(a netip.Prefix) bool { return a.Addr().Is6() })
	if err := EnableIPv6(d.Name, speaks); err != nil {
		return err
	}
	have, err := c.Addresses(d)
	if err != nil {
		return err
	}
	for _, a := range have {
		if slices.Contains(want, a) {
			continue
		}
		if err := c.RemoveAddress(d, a); err != nil {
			return err
		}
	}
	// The order matters: the first address is the source of new connections.
	for _, a := range want {
		if slices.Contains(have, a) {
			continue
		}
		if err := c.AddAddress(d, a); err != nil {
			return err
		}
	}
	return c.SetUp(d)
}
