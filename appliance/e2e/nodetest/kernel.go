package nodetest

import (
	"cmp"
	"testing"

	"github.com/google/nftables"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"skep/store/needs"
)

// NeedNetworks skips a test unless the kernel has the modules that a swarm's networks use.
func NeedNetworks(tb testing.TB) {
	tb.Helper()
	if err := probeNetworks(); err != nil {
		needs.Missing(tb, "needs nftables, bridges, veth and VXLAN (%v)", err)
	}
}

func probeNetworks() error {
	ns, err := newNamespace()
	if err != nil {
		return err
	}
	defer ns.Close()
	links, err := netlink.NewHandleAt(ns, unix.NETLINK_ROUTE)
	if err != nil {
		return err
	}
	defer links.Close()
	_, err = (&nftables.Conn{NetNS: int(ns)}).ListTables()
	return cmp.Or(err,
		links.LinkAdd(&netlink.Bridge{LinkAttrs: netlink.LinkAttrs{Name: "bridge"}}),
		links.LinkAdd(&netlink.Veth{LinkAttrs: netlink.LinkAttrs{Name: "veth"}, PeerName: "peer"}),
		links.LinkAdd(&netlink.Vxlan{LinkAttrs: netlink.LinkAttrs{Name: "vxlan"}, VxlanId: 1}))
}
