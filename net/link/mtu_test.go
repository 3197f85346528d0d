package link_test

import (
	"errors"
	"net"
	"net/netip"
	"testing"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"skep/net/link"
)

func TestMTU_OfADefaultRouteWithoutOneDevice(t *testing.T) {
	for name, want := range map[string]int{"multipath": 1400, "unreachable": 1500} {
		err := link.WithinNew(func() error {
			card := &netlink.Bridge{LinkAttrs: netlink.LinkAttrs{Name: "card", MTU: 1400, Flags: net.FlagUp}}
			if err := netlink.LinkAdd(card); err != nil {
				return err
			}
			route := &netlink.Route{Dst: link.IPNet(netip.MustParsePrefix("0.0.0.0/0")), Type: unix.RTN_UNREACHABLE}
			if name == "multipath" {
				route.Type = unix.RTN_UNICAST
				route.MultiPath = []*netlink.NexthopInfo{{LinkIndex: card.Index, Gw: net.IP{192, 0, 2, 1}}, {LinkIndex: card.Index, Gw: net.IP{192, 0, 2, 2}}}
			}
			own := &netlink.Addr{IPNet: link.IPNet(netip.MustParsePrefix("192.0.2.9/24"))}
			if err := errors.Join(netlink.AddrAdd(card, own), netlink.RouteAdd(route)); err != nil {
				return err
			}
			c, err := link.Open()
			if err != nil {
				return err
			}
			defer c.Close()
			if got, err := c.MTU(); got != want || err != nil {
				t.Errorf("%s: got %d, %v, want %d", name, got, err, want)
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
}
