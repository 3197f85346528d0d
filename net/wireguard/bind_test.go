package wireguard

import (
	"net"
	"net/netip"
	"testing"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
	"golang.zx2c4.com/wireguard/conn"

	"skep/net/link"
	"skep/net/link/linktest"
	"skep/store/needs"
)

func TestBind_SendsToIPv6AfterIPv4(t *testing.T) {
	needs.Root(t)
	needs.Modules(t)
	const port = 4789
	lan := linktest.NewSwitch(t)
	local, remote := lan.Machine(t), lan.Machine(t)
	b := newBind()
	local.Within(t, func() error {
		_, _, err := b.Open(port)
		return err
	})
	defer b.Close()
	local.Within(t, func() error { // a send to the truncated address then fails, and the test does not hang
		truncated := netip.PrefixFrom(remote.Address6, 32).Masked().Addr()
		return netlink.RouteAdd(&netlink.Route{Type: unix.RTN_PROHIBIT, Dst: link.IPNet(netip.PrefixFrom(truncated, 128))})
	})
	var socket *net.UDPConn
	remote.Within(t, func() (err error) {
		socket, err = net.ListenUDP("udp", &net.UDPAddr{Port: port})
		return err
	})
	defer socket.Close()
	targets := []netip.Addr{remote.Address, remote.Address6}
	for _, to := range targets {
		must(t, b.Send([][]byte{{1}}, &conn.StdNetEndpoint{AddrPort: netip.AddrPortFrom(to, port)}))
	}
	for range targets {
		_, err := socket.Read(make([]byte, 1))
		must(t, err)
	}
}
