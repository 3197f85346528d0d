// SPDX-License-Identifier: Apache-2.0

package kernel

import (
	"context"
	"errors"
	"fmt"
	"net/netip"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"skep/net/balance"
	"skep/net/ipsec"
	"skep/net/link"
	"skep/net/nft"
	"skep/net/publish"
)

// part is a part of the kernel that can be missing.
type part struct {
	name, without string
	// modules has the modules of the part, without their dependencies. The optional
	// ones improve it where the kernel and the processor have them.
	modules, optional []string
	// try uses the part, and leaves nothing behind.
	try func(context.Context) error
}

func localParts() []part {
	return []part{{
		name: "container network devices (bridge, veth)", without: "container networking is unavailable",
		modules: []string{"bridge", "veth"}, optional: []string{"macvlan", "ipvlan"},
		try: devices(&netlink.Bridge{}, &netlink.Veth{PeerName: "peer"}),
	}, {
		name: "nftables", without: "container networking is unavailable",
		modules: []string{
			"nf_tables", "nf_conntrack_netlink", "nft_chain_nat", "nft_ct", "nft_nat", "nft_masq",
			"nft_fib_ipv4", "nft_fib_ipv6", "nft_fib_inet", "nft_reject_ipv4", "nft_reject_ipv6", "nft_reject_inet",
		},
		try: filter,
	}}
}

func swarmParts() []part {
	return []part{{
		name: "VXLAN", without: "overlay networks and the routing mesh are unavailable",
		modules: []string{"vxlan"}, try: devices(&netlink.Vxlan{VxlanId: 1, Port: 4789, Proxy: true}),
	}, {
		name: "nftables for bridges", without: "overlay networks and the routing mesh are unavailable",
		modules: []string{"nft_meta_bridge"}, try: filterFrames,
	}, {
		name: "load balancing (by IPVS or nftables)", without: "virtual IPs of services and the routing mesh are unavailable",
		modules: []string{"ip_vs", "ip_vs_rr", "nft_redir", "nft_numgen"}, try: balancer,
	}, {
		name: "encryption (IPsec ESP with AES-GCM)", without: "encrypted networks are unavailable",
		modules:  []string{"xfrm_user", "esp4", "gcm", "ctr", "ghash_generic", "sha512_generic", "drbg", "seqiv"},
		optional: []string{"jitterentropy_rng", "aesni_intel", "ghash_clmulni_intel", "aes_ce_blk", "ghash_ce"},
		try:      func(context.Context) error { return ipsec.Probe() },
	}}
}

// devices returns a test that makes these devices.
func devices(all ...netlink.Link) func(context.Context) error {
	return func(context.Context) error {
		return link.WithinNew(func() error {
			h, err := netlink.NewHandle(unix.NETLINK_ROUTE)
			if err != nil {
				return err
			}
			defer h.Close()
			for _, l := range all {
				l.Attrs().Name, l.Attrs().TxQLen = "probe", -1
				if err := h.LinkAdd(l); err != nil {
					return fmt.Errorf("add %s: %w", l.Type(), err)
				}
				if err := h.LinkDel(l); err != nil {
					return err
				}
			}
			return nil
		})
	}
}

// filter writes a table like the node's own.
func filter(context.Context) error {
	return write(publish.Plan(publish.Network{Table: "probe", Bridge: "probe", Subnet: netip.MustParsePrefix("192.0.2.0/24")}, nil))
}

// filterFrames writes a table for the frames of a bridge.
func filterFrames(context.Context) error {
	return write(nft.Table{Family: nft.Bridge, Name: "probe", Chains: []nft.Chain{{
		Name: "prerouting", Hook: &nft.Hook{Type: "filter", Point: nft.Prerouting}, Rules: []nft.Rule{nft.Rule{}.IfName("lo").Accept()},
	}}})
}

func write(t nft.Table) error {
	return link.WithinNew(func() error {
		c, err := nft.Open()
		if err != nil {
			return err
		}
		return errors.Join(c.Replace(t), c.Close())
	})
}

func balancer(ctx context.Context) error {
	_, _, err := balance.Probe(ctx)
	return err
}
