// SPDX-License-Identifier: Apache-2.0

package link

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// BridgeVeth describes a veth pair that connects an existing namespace to a bridge,
// with a default route by the bridge.
type BridgeVeth struct {
	Name, Bridge string // in c's namespace
	Peer         string
	Address      netip.Prefix
	Gateway      netip.Addr
	MAC          net.HardwareAddr
}

// EnsureBridgeVeth makes what is missing of the pair. The peer is in the namespace
// pinned at path. It reports whether anything was missing.
func (c *Conn) EnsureBridgeVeth(v BridgeVeth, path string) (changed bool, err error) {
	ns, err := os.Open(path)
	if err != nil {
		return false, fmt.Errorf("add veth %s: %w", v.Name, err)
	}
	defer func() { _ = ns.Close() }()
	br, err := c.h.LinkByName(v.Bridge)
	if err != nil {
		return false, fmt.Errorf("find bridge %s: %w", v.Bridge, err)
	}
	if changed, err = c.ensurePair(v, br, ns, path); err != nil {
		return changed, err
	}
	set := false
	err = Within(path, func() error {
		return onDevice(v.Peer, func(inside *Conn, peer netlink.Link) (err error) {
			set, err = v.ensurePeer(inside, peer)
			return err
		})
	})
	changed = changed || set
	if err != nil {
		return changed, err
	}
	return changed, c.syncCarrier(v.Name)
}

// ensurePair makes the pair, unless both ends exist and belong together.
func (c *Conn) ensurePair(v BridgeVeth, br netlink.Link, ns *os.File, path string) (changed bool, err error) {
	here, err := c.h.LinkByName(v.Name)
	if err != nil && !notFound(err) {
		return false, fmt.Errorf("find link %s: %w", v.Name, err)
	}
	if err == nil {
		whole := false
		err = Within(path, func() (err error) {
			whole, err = v.isPeerOf(here)
			return err
		})
		if err != nil {
			return false, err
		}
		if whole {
			return c.ensureOnBridge(here, br)
		}
		if err = c.Remove(v.Name); err != nil {
			return false, err
		}
	}
	err = c.h.LinkAdd(&netlink.Veth{
		LinkAttrs: netlink.LinkAttrs{
			Name: v.Name, MTU: br.Attrs().MTU, TxQLen: -1, Flags: net.FlagUp, MasterIndex: br.Attrs().Index,
		},
		PeerName: v.Peer, PeerNamespace: netlink.NsFd(ns.Fd()), PeerHardwareAddr: v.MAC,
		PeerMTU: uint32(br.Attrs().MTU), PeerTxQLen: -1,
	})
	if err != nil {
		return true, fmt.Errorf("add veth %s: %w", v.Name, err)
	}
	return true, nil
}

// isPeerOf reports whether the peer in the thread's namespace is that of the device
// here.
func (v BridgeVeth) isPeerOf(here netlink.Link) (bool, error) {
	there, err := netlink.LinkByName(v.Peer)
	if notFound(err) {
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("find link %s: %w", v.Peer, err)
	}
	return there.Type() == "veth" && there.Attrs().ParentIndex == here.Attrs().Index &&
		here.Attrs().ParentIndex == there.Attrs().Index, nil
}

// ensureOnBridge puts the device on the bridge and sets it up. It reports whether
// anything changed.
func (c *Conn) ensureOnBridge(here, br netlink.Link) (changed bool, err error) {
	if here.Attrs().MasterIndex != br.Attrs().Index {
		if err := c.h.LinkSetMaster(here, br); err != nil {
			return true, fmt.Errorf("put %s on %s: %w", here.Attrs().Name, br.Attrs().Name, err)
		}
		changed = true
	}
	if here.Attrs().Flags&net.FlagUp == 0 {
		if err := c.h.LinkSetUp(here); err != nil {
			return true, fmt.Errorf("set %s up: %w", here.Attrs().Name, err)
		}
		changed = true
	}
	return changed, nil
}

// ensurePeer sets up the peer in the thread's namespace.
func (v BridgeVeth) ensurePeer(c *Conn, peer netlink.Link) (changed bool, err error) {
	if err = Sysctl("net/ipv6/conf/"+v.Peer+"/disable_ipv6", "1"); err != nil && !errors.Is(err, os.ErrNotExist) {
		return false, err
	}
	have, err := List(func() ([]netlink.Addr, error) { return c.h.AddrList(peer, unix.AF_INET) })
	if err != nil {
		return false, fmt.Errorf("list addresses of %s: %w", v.Peer, err)
	}
	changed = true
	if len(have) == 1 {
		p, ok := prefix(have[0].IPNet)
		changed = !ok || p != v.Address
	}
	if err = c.onlyAddress(peer, v.Address); err != nil {
		return changed, err
	}
	if peer.Attrs().Flags&net.FlagUp == 0 {
		if err = c.h.LinkSetUp(peer); err != nil {
			return true, fmt.Errorf("set %s up: %w", v.Peer, err)
		}
		changed = true
	}
	if err = c.syncCarrier(v.Peer); err != nil {
		return changed, err
	}
	routed, err := c.ensureRoute(netlink.Route{LinkIndex: peer.Attrs().Index, Gw: v.Gateway.AsSlice(), Table: unix.RT_TABLE_MAIN})
	return changed || routed, err
}

// ensureRoute makes an IPv4 route, if it does not exist. It replaces other routes to
// the same destination in the same table.
func (c *Conn) ensureRoute(want netlink.Route) (changed bool, err error) {
	const filter = netlink.RT_FILTER_TABLE | netlink.RT_FILTER_DST
	have, err := List(func() ([]netlink.Route, error) { return c.h.RouteListFiltered(unix.AF_INET, &want, filter) })
	if err != nil {
		return false, fmt.Errorf("list routes: %w", err)
	}
	if len(have) == 1 && have[0].LinkIndex == want.LinkIndex && have[0].Gw.Equal(want.Gw) {
		return false, nil
	}
	if err := c.h.RouteReplace(&want); err != nil {
		return true, fmt.Errorf("set route to %s by %s: %w", want.Dst, want.Gw, err)
	}
	return true, nil
}
