package nodetest

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"testing"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"

	"skep/net/link"
)

// uplink is the name of a machine's interface on the switch.
const uplink = "eth0"

// netSwitch is the switch that connects the machines of a swarm: a bridge in a network
// namespace of its own, with rules that drop packets.
type netSwitch struct {
	ns     netns.NsHandle
	bridge int
}

func newSwitch() (*netSwitch, error) {
	ns, err := newNamespace()
	if err != nil {
		return nil, err
	}
	s := &netSwitch{ns: ns}
	if err := inside(ns, func() error {
		bridge := &netlink.Bridge{LinkAttrs: netlink.LinkAttrs{Name: "switch"}}
		if err := netlink.LinkAdd(bridge); err != nil {
			return err
		}
		s.bridge = bridge.Attrs().Index
		return netlink.LinkSetUp(bridge)
	}); err != nil {
		s.close()
		return nil, fmt.Errorf("make switch: %w", err)
	}
	return s, nil
}

func (s *netSwitch) close() { _ = s.ns.Close() }

// plug connects a machine to a port, which has the name of the node. The machine always gets
// the same MAC address, so that the neighbour entries of other machines stay valid.
func (s *netSwitch) plug(port string, mac net.HardwareAddr, m *machine, addr netip.Prefix) error {
	err := s.connect(port, uplink, mac, m)
	if err == nil {
		err = readdress(m, addr)
	}
	if err == nil {
		err = inside(s.ns, func() error { return awaitUp(port) })
	}
	if err != nil {
		return fmt.Errorf("plug %s: %w", port, err)
	}
	return nil
}

// connect gives a machine a card at a port. The card is down.
func (s *netSwitch) connect(port, card string, mac net.HardwareAddr, m *machine) error {
	return inside(s.ns, func() error {
		veth := &netlink.Veth{
			LinkAttrs: netlink.LinkAttrs{Name: port, MasterIndex: s.bridge},
			PeerName:  card, PeerNamespace: netlink.NsFd(m.ns), PeerHardwareAddr: mac,
		}
		if err := netlink.LinkAdd(veth); err != nil {
			return err
		}
		return netlink.LinkSetUp(veth)
	})
}

// PlugEmulated adds a port for an emulated machine, and returns the tap device by which the emulator
// sends and receives its frames. The port ends with the last process that has the file open.
func (s *Swarm) PlugEmulated(tb testing.TB, port string) *os.File {
	tb.Helper()
	tap := &netlink.Tuntap{
		LinkAttrs: netlink.LinkAttrs{Name: port, MasterIndex: s.net.bridge},
		Mode:      netlink.TUNTAP_MODE_TAP, Flags: netlink.TUNTAP_NO_PI, Queues: 1, NonPersist: true,
	}
	err := inside(s.net.ns, func() error {
		if err := netlink.LinkAdd(tap); err != nil {
			return err
		}
		return netlink.LinkSetUp(tap)
	})
	if err != nil {
		tb.Fatalf("plug %s: %v", port, err)
	}
	tb.Cleanup(func() { _ = tap.Fds[0].Close() })
	return tap.Fds[0]
}

// awaitUp waits until the link transfers packets. The kernel may need a second for that after
// the carrier is there, and the retry of a lost first packet takes longer.
func awaitUp(port string) error {
	for end := time.Now().Add(10 * time.Second); ; time.Sleep(time.Millisecond) {
		l, err := netlink.LinkByName(port)
		if err != nil {
			return err
		}
		if l.Attrs().OperState == netlink.OperUp {
			return nil
		}
		if time.Now().After(end) {
			return fmt.Errorf("link is %s", l.Attrs().OperState)
		}
	}
}

// unplug disconnects a machine. It does nothing if the machine is not connected.
func (s *netSwitch) unplug(port string) {
	_ = inside(s.ns, func() error {
		l, err := netlink.LinkByName(port)
		if err != nil {
			return err
		}
		return netlink.LinkDel(l)
	})
}

// readdress gives a machine's uplink one address.
func readdress(m *machine, addr netip.Prefix) error {
	return inside(m.ns, func() error {
		lo, err := netlink.LinkByName("lo")
		if err != nil {
			return err
		}
		up, err := netlink.LinkByName(uplink)
		if err != nil {
			return err
		}
		old, err := netlink.AddrList(up, netlink.FAMILY_V4)
		if err != nil {
			return err
		}
		for _, a := range old {
			if err = netlink.AddrDel(up, &a); err != nil {
				return err
			}
		}
		ip := &net.IPNet{IP: addr.Addr().AsSlice(), Mask: net.CIDRMask(addr.Bits(), 32)}
		return errors.Join(netlink.LinkSetUp(lo), netlink.LinkSetUp(up), netlink.AddrAdd(up, &netlink.Addr{IPNet: ip}))
	})
}

// dropNeighbour removes an address from a machine's ARP cache.
func dropNeighbour(m *machine, addr netip.Addr) error {
	return inside(m.ns, func() error {
		entries, err := link.List(func() ([]netlink.Neigh, error) { return netlink.NeighList(0, netlink.FAMILY_V4) })
		if err != nil {
			return err
		}
		for _, e := range entries {
			if !e.IP.Equal(addr.AsSlice()) {
				continue
			}
			// The entry may have expired since it was listed.
			if err = netlink.NeighDel(&e); err != nil && !errors.Is(err, os.ErrNotExist) {
				return err
			}
		}
		return nil
	})
}

// way is one direction between two ports.
type way struct{ from, to string }

// cut makes the switch drop the packets in these directions, and no others. It replaces the
// earlier rules atomically.
func (s *netSwitch) cut(ways map[way]bool) error {
	return inside(s.ns, func() error { return applyCuts(ways) })
}

func applyCuts(ways map[way]bool) error {
	conn, err := nftables.New()
	if err != nil {
		return err
	}
	table := conn.AddTable(&nftables.Table{Name: "cuts", Family: nftables.TableFamilyBridge})
	conn.DelTable(table)
	conn.AddTable(table)
	chain := conn.AddChain(&nftables.Chain{
		Name: "forward", Table: table, Type: nftables.ChainTypeFilter,
		Hooknum: nftables.ChainHookForward, Priority: nftables.ChainPriorityFilter,
	})
	for w := range ways {
		conn.AddRule(&nftables.Rule{Table: table, Chain: chain, Exprs: []expr.Any{
			&expr.Meta{Key: expr.MetaKeyIIFNAME, Register: 1},
			&expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: ifname(w.from)},
			&expr.Meta{Key: expr.MetaKeyOIFNAME, Register: 1},
			&expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: ifname(w.to)},
			&expr.Verdict{Kind: expr.VerdictDrop},
		}})
	}
	if err := conn.Flush(); err != nil {
		return fmt.Errorf("cut: %w", err)
	}
	return nil
}

// ifname returns an interface's name in the form in which the kernel compares it.
func ifname(name string) []byte {
	var b [16]byte
	copy(b[:], name)
	return b[:]
}
