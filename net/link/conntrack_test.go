// SPDX-License-Identifier: Apache-2.0

package link_test

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"net/netip"
	"slices"
	"testing"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"skep/net/link"
	"skep/net/link/linktest"
)

// redirect redirects a port of this namespace to another one.
func redirect(t *testing.T, from, to uint16) {
	t.Helper()
	conn, err := nftables.New()
	if err != nil {
		t.Fatal(err)
	}
	table := conn.AddTable(&nftables.Table{Name: "redirect", Family: nftables.TableFamilyIPv4})
	conn.DelTable(table)
	conn.AddTable(table)
	chain := conn.AddChain(&nftables.Chain{
		Name: "output", Table: table, Type: nftables.ChainTypeNAT,
		Hooknum: nftables.ChainHookOutput, Priority: nftables.ChainPriorityNATDest,
	})
	conn.AddRule(&nftables.Rule{Table: table, Chain: chain, Exprs: []expr.Any{
		&expr.Meta{Key: expr.MetaKeyL4PROTO, Register: 1},
		&expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: []byte{unix.IPPROTO_TCP}},
		&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseTransportHeader, Offset: 2, Len: 2},
		&expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: binary.BigEndian.AppendUint16(nil, from)},
		&expr.Immediate{Register: 1, Data: binary.BigEndian.AppendUint16(nil, to)},
		&expr.Redir{RegisterProtoMin: 1},
	}})
	if err := conn.Flush(); err != nil {
		t.Fatal(err)
	}
}

// TestForgetFlows_LeavesAConnectionThatReusesAClosedOnesMemory: between the
// kernel's list of connections and the request to forget one, its client may
// connect from the same port again.
func TestForgetFlows_LeavesAConnectionThatReusesAClosedOnesMemory(t *testing.T) {
	const service = 7000
	client := &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 7001}
	h := linktest.NewHost(t)
	h.Within(t, func() error {
		var listeners [2]net.Listener
		for i := range listeners {
			l, err := net.Listen("tcp4", "127.0.0.1:0")
			if err != nil {
				return err
			}
			defer l.Close()
			listeners[i] = l
		}
		connect := func(to net.Listener) (own, other net.Conn) {
			redirect(t, service, uint16(to.Addr().(*net.TCPAddr).Port))
			own, err := (&net.Dialer{LocalAddr: client}).DialContext(context.Background(), "tcp4", "127.0.0.1:7000")
			if err != nil {
				t.Fatal(err)
			}
			if other, err = to.Accept(); err != nil {
				t.Fatal(err)
			}
			return own, other
		}
		own, other := connect(listeners[0])
		_ = other.Close() // first, so that only its side remembers
		if _, err := io.ReadAll(own); err != nil {
			return err
		}
		_ = own.Close()

		conn, err := link.Open()
		if err != nil {
			return err
		}
		defer conn.Close()
		own = nil
		if err := conn.ForgetFlows(func(f link.Flow) bool {
			if f.Destination.Port() != service {
				return false
			}
			if own == nil {
				own, other = connect(listeners[1])
			}
			return true
		}); err != nil {
			return err
		}
		if own == nil {
			own, other = connect(listeners[1])
		}
		defer own.Close()
		if _, err := io.WriteString(other, "answer"); err != nil {
			return err
		}
		_ = other.Close()
		if b, err := io.ReadAll(own); err != nil || string(b) != "answer" {
			t.Errorf("%q, %v", b, err)
		}
		return nil
	})
}

// track adds a UDP connection from a port of a client to port 53 of an address, which another may answer.
func track(port uint16, client, to, answers string) error {
	ip := func(s string) net.IP { return netip.MustParseAddr(s).AsSlice() }
	family := netlink.InetFamily(unix.AF_INET6)
	if len(ip(to)) == net.IPv4len {
		family = unix.AF_INET
	}
	return netlink.ConntrackCreate(netlink.ConntrackTable, family, &netlink.ConntrackFlow{
		FamilyType: uint8(family), TimeOut: 600,
		Forward: netlink.IPTuple{Protocol: unix.IPPROTO_UDP, SrcIP: ip(client), SrcPort: port, DstIP: ip(to), DstPort: 53},
		Reverse: netlink.IPTuple{Protocol: unix.IPPROTO_UDP, SrcIP: ip(answers), SrcPort: 53, DstIP: ip(client), DstPort: port},
	})
}

// trackedAfter runs f in a new namespace, and returns the clients' ports of the connections that are left.
func trackedAfter(t *testing.T, f func(*link.Conn) error) (ports []uint16) {
	t.Helper()
	linktest.NewHost(t).Within(t, func() error {
		conn, err := link.Open()
		if err != nil {
			return err
		}
		defer conn.Close()
		if err = f(conn); err != nil {
			return err
		}
		flows, err := netlink.ConntrackTableList(netlink.ConntrackTable, unix.AF_UNSPEC)
		for _, flow := range flows {
			ports = append(ports, flow.Forward.SrcPort)
		}
		return err
	})
	slices.Sort(ports)
	return ports
}

func TestForget_DeletesOnlyWhatItIsAskedFor(t *testing.T) {
	v4, v6 := netip.MustParseAddr("10.0.0.2"), netip.MustParseAddr("fd00::2")
	translated := func(f link.Flow) bool { return f.Destination != f.Answers }
	for name, tt := range map[string]struct {
		forget func(*link.Conn) error
		left   []uint16
	}{
		"an address":        {func(c *link.Conn) error { return c.ForgetAddresses(v4) }, []uint16{5, 6, 7}},
		"both families":     {func(c *link.Conn) error { return c.ForgetAddresses(v4, v6) }, []uint16{7}},
		"a port":            {func(c *link.Conn) error { return c.ForgetPort(53) }, []uint16{2, 3, 5, 6, 7}},
		"a port of IPv6":    {func(c *link.Conn) error { return c.ForgetPort6(53) }, []uint16{1, 2, 3, 4, 6}},
		"another port":      {func(c *link.Conn) error { return c.ForgetPort(1) }, []uint16{1, 2, 3, 4, 5, 6, 7}},
		"untranslated":      {func(c *link.Conn) error { return c.ForgetUntranslated(v4) }, []uint16{2, 3, 4, 5, 6, 7}},
		"untranslated IPv6": {func(c *link.Conn) error { return c.ForgetUntranslated(v6) }, []uint16{1, 2, 3, 4, 6, 7}},
		"flows":             {func(c *link.Conn) error { return c.ForgetFlows(translated) }, []uint16{1, 4, 5, 7}},
	} {
		left := trackedAfter(t, func(c *link.Conn) error {
			err := errors.Join(
				tt.forget(c), // with no connections
				track(1, "10.0.0.1", "10.0.0.2", "10.0.0.2"), track(2, "10.0.0.1", "10.0.0.2", "10.0.0.3"),
				track(3, "10.0.0.1", "10.0.0.3", "10.0.0.2"), track(4, "10.0.0.2", "10.0.0.3", "10.0.0.3"),
				track(5, "fd00::1", "fd00::2", "fd00::2"), track(6, "fd00::1", "fd00::2", "fd00::3"),
				track(7, "fd00::1", "fd00::3", "fd00::3"),
			)
			// The namespace is that of c, even on a thread that is in one without connections.
			return errors.Join(err, link.WithinNew(func() error { return tt.forget(c) }))
		})
		if !slices.Equal(left, tt.left) {
			t.Errorf("%s: %v are left, want %v", name, left, tt.left)
		}
	}
}

// Between the list and the deletion, a connection ends, and the next one from its port goes to another backend.
func TestForgetFlows_LeavesTheNextConnectionFromAPort(t *testing.T) {
	for range 5 { // the kernel mostly reuses the memory, and with it the ID
		left := trackedAfter(t, func(c *link.Conn) error {
			made := track(1, "10.0.0.1", "10.0.0.2", "10.0.0.3")
			err := c.ForgetFlows(func(link.Flow) bool {
				made = errors.Join(netlink.ConntrackTableFlush(netlink.ConntrackTable), track(1, "10.0.0.1", "10.0.0.2", "10.0.0.4"))
				return true
			})
			return errors.Join(made, err)
		})
		if len(left) != 1 {
			t.Fatal("the next connection was deleted")
		}
	}
}
