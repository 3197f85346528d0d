// SPDX-License-Identifier: Apache-2.0

package migrateapi

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"

	"github.com/vishvananda/netlink"

	"skep/net/link"
)

// A migration from Docker checks whether other machines can reach a published port, and whether containers can reach
// other machines. A connection from the machine to itself would not show that: it passes neither the rules that
// translate published ports for others, nor the chain FORWARD, where firewalls drop the traffic of containers. So the
// check uses a stand-in for another machine: a temporary network namespace behind a veth pair, whose packets pass
// both.

// The link has link-local addresses, which no router forwards.
const (
	standInDevice = "skep-stand-in"
	machineOnLink = "169.254.213.1"
	standInOnLink = "169.254.213.2"
)

// standIn stands in for another machine. The kernel removes it and its link if the node dies.
type standIn struct {
	ns *os.File
	// listener never accepts. The kernel completes the connections for it.
	listener net.Listener
}

func newStandIn(ctx context.Context) (*standIn, error) {
	s := &standIn{}
	err := link.WithinNew(func() (err error) {
		s.ns, err = os.Open("/proc/thread-self/ns/net")
		return err
	})
	if err != nil {
		return nil, err
	}
	removeStandInLink() // one of an earlier probe may still exist
	err = netlink.LinkAdd(&netlink.Veth{LinkAttrs: netlink.LinkAttrs{Name: standInDevice}, PeerName: "eth0", PeerNamespace: netlink.NsFd(s.ns.Fd())})
	if err == nil {
		err = errors.Join(raise(standInDevice, machineOnLink), link.Within(s.path(), func() error { return s.listen(ctx) }))
	}
	if err != nil {
		s.close()
		return nil, fmt.Errorf("create the device %s: %w", standInDevice, err)
	}
	return s, nil
}

func (s *standIn) listen(ctx context.Context) (err error) {
	if err = raise("eth0", standInOnLink); err != nil {
		return err
	}
	if err = link.SetDefaultRoute("eth0", netip.MustParseAddr(machineOnLink)); err != nil {
		return err
	}
	s.listener, err = new(net.ListenConfig).Listen(ctx, "tcp4", standInOnLink+":0")
	return err
}

// raise gives a device an address in a /30 subnet, and sets it up.
func raise(name, address string) error {
	device, err := netlink.LinkByName(name)
	if err != nil {
		return err
	}
	addr := &netlink.Addr{IPNet: &net.IPNet{IP: net.ParseIP(address), Mask: net.CIDRMask(30, 32)}}
	return errors.Join(netlink.AddrAdd(device, addr), netlink.LinkSetUp(device))
}

func (s *standIn) path() string { return fmt.Sprintf("/proc/self/fd/%d", s.ns.Fd()) }

func (s *standIn) close() {
	if s.listener != nil {
		_ = s.listener.Close()
	}
	removeStandInLink()
	_ = s.ns.Close()
}

// removeStandInLink deletes the veth pair now. The kernel would delete it with the namespace, but only after a delay.
func removeStandInLink() {
	if device, err := netlink.LinkByName(standInDevice); err == nil {
		_ = netlink.LinkDel(device) // the kernel may have removed it meanwhile
	}
}
