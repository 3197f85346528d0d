package nodetest

import (
	"errors"
	"net"
	"net/netip"
	"os"
	"testing"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"
)

// Router simulates a home router with NAT, for tests of nodes that have no public address. It is a network namespace
// that is plugged into the test swarm's switch, and has a switch of its own for the machines behind it. All such
// networks have the subnet 192.168.1.0/24.
type Router struct {
	// Addr is the address on the swarm's switch.
	Addr netip.Addr
	lan  *netSwitch
}

func homeAddress(number int) netip.Addr { return netip.AddrFrom4([4]byte{192, 168, 1, byte(number)}) }

// AddRouter adds a router, whose port on the swarm's switch has the given name. With randomPorts its NAT picks a
// random source port for each connection. Beside rented machines it reaches only their public addresses.
func (s *Swarm) AddRouter(tb testing.TB, name string, randomPorts bool) *Router {
	tb.Helper()
	lan, err := newSwitch()
	if err != nil {
		tb.Fatal(err)
	}
	s.tb.Cleanup(lan.close)
	s.mu.Lock()
	s.routers++
	number := 100 + s.routers
	s.mu.Unlock()
	r := &Router{Addr: s.address(number), lan: lan}
	upstream := s.net
	if s.internet != nil {
		upstream = s.internet
		r.Addr = publicAddress(number)
	}
	err = upstream.plug(name, net.HardwareAddr{2, 0, 0, 77, 1, byte(number)}, &machine{ns: lan.ns}, netip.PrefixFrom(r.Addr, 24))
	if err == nil && s.internet != nil {
		err = configure(lan.ns, "ip route add default via 203.0.113.1")
	}
	if err == nil {
		err = r.Do(func() error { return r.translate(randomPorts) })
	}
	if err != nil {
		tb.Fatal(err)
	}
	return r
}

// translate turns on forwarding and masquerading. It must run in the router's namespace.
func (r *Router) translate(randomPorts bool) error {
	conn, err := nftables.New()
	if err != nil {
		return err
	}
	table := conn.AddTable(&nftables.Table{Name: "nat", Family: nftables.TableFamilyIPv4})
	chain := conn.AddChain(&nftables.Chain{
		Name: "out", Table: table, Type: nftables.ChainTypeNAT, Hooknum: nftables.ChainHookPostrouting, Priority: nftables.ChainPriorityNATSource,
	})
	conn.AddRule(&nftables.Rule{Table: table, Chain: chain, Exprs: []expr.Any{
		&expr.Meta{Key: expr.MetaKeyOIFNAME, Register: 1},
		&expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: ifname(uplink)},
		&expr.Masq{FullyRandom: randomPorts},
	}})
	bridge := &netlink.Bridge{LinkAttrs: netlink.LinkAttrs{Index: r.lan.bridge}}
	gateway := &netlink.Addr{IPNet: &net.IPNet{IP: homeAddress(1).AsSlice(), Mask: net.CIDRMask(24, 32)}}
	return errors.Join(conn.Flush(), netlink.AddrAdd(bridge, gateway), os.WriteFile("/proc/sys/net/ipv4/ip_forward", []byte("1"), 0))
}

// Do runs f on a thread in the router's network namespace, from which its machines can be reached.
func (r *Router) Do(f func() error) error { return inside(r.lan.ns, f) }

// Readdress gives the router another address on the swarm's switch, which ends its translations.
func (r *Router) Readdress(tb testing.TB, addr netip.Addr) {
	tb.Helper()
	r.Addr = addr
	if err := readdress(&machine{ns: r.lan.ns}, netip.PrefixFrom(addr, 24)); err != nil {
		tb.Fatal(err)
	}
}

// Forward sends what arrives at some TCP and UDP ports of the router's present address to a machine behind it.
// It ends the earlier forwarding, and its connections.
func (r *Router) Forward(tb testing.TB, to *Node, ports ...uint16) {
	tb.Helper()
	err := r.Do(func() error {
		conn, err := nftables.New()
		if err != nil {
			return err
		}
		table := conn.AddTable(&nftables.Table{Name: "nat", Family: nftables.TableFamilyIPv4})
		chain := conn.AddChain(&nftables.Chain{
			Name: "in", Table: table, Type: nftables.ChainTypeNAT, Hooknum: nftables.ChainHookPrerouting, Priority: nftables.ChainPriorityNATDest,
		})
		conn.FlushChain(chain)
		for _, port := range ports {
			conn.AddRule(&nftables.Rule{Table: table, Chain: chain, Exprs: []expr.Any{
				&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseNetworkHeader, Offset: 16, Len: 4}, // the destination address
				&expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: r.Addr.AsSlice()},
				&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseTransportHeader, Offset: 2, Len: 2}, // the destination port
				&expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: binaryutil.BigEndian.PutUint16(port)},
				&expr.Immediate{Register: 1, Data: to.Addr.AsSlice()},
				&expr.NAT{Type: expr.NATTypeDestNAT, Family: unix.NFPROTO_IPV4, RegAddrMin: 1},
			}})
		}
		return errors.Join(conn.Flush(), netlink.ConntrackTableFlush(netlink.ConntrackTable))
	})
	if err != nil {
		tb.Fatal(err)
	}
}

// DropUDP makes the router silently drop the UDP packets that are longer than size. A size of 65535 ends that.
func (r *Router) DropUDP(tb testing.TB, size uint16) {
	tb.Helper()
	err := r.Do(func() error {
		conn, err := nftables.New()
		if err != nil {
			return err
		}
		table := conn.AddTable(&nftables.Table{Name: "drops", Family: nftables.TableFamilyIPv4})
		conn.FlushTable(table)
		chain := conn.AddChain(&nftables.Chain{
			Name: "forward", Table: table, Type: nftables.ChainTypeFilter, Hooknum: nftables.ChainHookForward, Priority: nftables.ChainPriorityFilter,
		})
		conn.AddRule(&nftables.Rule{Table: table, Chain: chain, Exprs: []expr.Any{
			&expr.Meta{Key: expr.MetaKeyL4PROTO, Register: 1},
			&expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: []byte{unix.IPPROTO_UDP}},
			&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseNetworkHeader, Offset: 2, Len: 2}, // the packet's length
			&expr.Cmp{Op: expr.CmpOpGt, Register: 1, Data: binaryutil.BigEndian.PutUint16(size)},
			&expr.Verdict{Kind: expr.VerdictDrop},
		}})
		return conn.Flush()
	})
	if err != nil {
		tb.Fatal(err)
	}
}

// routeHome gives a machine behind a router its default route.
func routeHome(m *machine) error {
	return inside(m.ns, func() error { return netlink.RouteAdd(&netlink.Route{Gw: homeAddress(1).AsSlice()}) })
}

// DoInTunnel is [Node.Do] in the network namespace of the node's end of WireGuard.
func (n *Node) DoInTunnel(f func() error) error {
	return n.Do(func() error {
		ns, err := netns.GetFromPath(n.Path("data", "run", "wireguard"))
		if err != nil {
			return err
		}
		defer ns.Close()
		if err = netns.Set(ns); err != nil { // the thread ends with this call
			return err
		}
		return f()
	})
}
