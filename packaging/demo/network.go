package main

import (
	"errors"
	"net"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"
)

// The LAN is not connected to the host, so its addresses cannot conflict with the host's.
const (
	bridgeName    = "lan"
	subnetPrefix  = "192.168.0."
	bridgeAddress = subnetPrefix + "254"
)

// createLAN moves this thread to a new network namespace with a bridge.
func createLAN() (netns.NsHandle, error) {
	lan, err := netns.New()
	if err != nil {
		return lan, err
	}
	// Without its own MAC address, a bridge borrows that of a port, and loses it when that machine is killed.
	bridge := &netlink.Bridge{LinkAttrs: netlink.LinkAttrs{Name: bridgeName, HardwareAddr: macAddress(254)}}
	return lan, errors.Join(netlink.LinkAdd(bridge), bringUp(bridgeName, bridgeAddress))
}

// plugIn moves this thread from the LAN's namespace to a new one, whose eth0 is connected to the bridge.
func plugIn(m *machine) error {
	lan, err := netlink.NewHandle(unix.NETLINK_ROUTE)
	if err != nil {
		return err
	}
	defer lan.Close()
	bridge, err := lan.LinkByName(bridgeName)
	if err != nil {
		return err
	}
	own, err := netns.New()
	if err != nil {
		return err
	}
	defer own.Close()
	cable := netlink.NewVeth(netlink.LinkAttrs{Name: m.name(), MasterIndex: bridge.Attrs().Index, Flags: net.FlagUp})
	cable.PeerName = "eth0"
	cable.PeerHardwareAddr = macAddress(m.number) // the neighbours' ARP caches stay valid after a restart
	cable.PeerNamespace = netlink.NsFd(own)
	return errors.Join(lan.LinkAdd(cable), bringUp("eth0", m.address()), netlink.LinkSetUp(device("lo")))
}

// unplug disconnects a killed machine. The kernel does that too, but possibly after its restart.
func unplug(m *machine) { _ = netlink.LinkDel(device(m.name())) }

func bringUp(name, address string) error {
	withMask := &net.IPNet{IP: net.ParseIP(address), Mask: net.CIDRMask(24, 32)}
	return errors.Join(netlink.AddrAdd(device(name), &netlink.Addr{IPNet: withMask}), netlink.LinkSetUp(device(name)))
}

func device(name string) netlink.Link {
	return &netlink.Device{LinkAttrs: netlink.LinkAttrs{Name: name}}
}

func macAddress(number int) net.HardwareAddr { return net.HardwareAddr{2, 0, 0, 0, 0, byte(number)} }
