// SPDX-License-Identifier: Apache-2.0

package ingress

import (
	"context"
	"errors"
	"net/netip"
	"os"

	"golang.org/x/sys/unix"

	"skep/net/balance"
	"skep/net/ipam"
	"skep/net/link"
	"skep/net/nft"
)

// router is the part of the mesh in the ingress network's namespace.
type router struct {
	path       string
	inode      uint64 // of the namespace: another one may have the same path later
	forwarding table
	steering   table
	balancer   *balance.Balancer
}

// openRouter connects the namespace at path to the node's bridge and opens its
// balancer.
func (m *Mesh) openRouter(ctx context.Context, path string) error {
	inode, err := inodeOf(path)
	if err != nil {
		return err
	}
	if m.router != nil && (m.router.path != path || m.router.inode != inode) {
		if err = m.closeRouter(ctx); err != nil {
			return err
		}
	}
	if m.router != nil {
		return nil
	}
	if _, err = m.ensureUplink(path); err != nil {
		return err
	}
	b, err := balance.Open(ctx, balance.Config{
		Namespace: path, Table: meshTable + "-ports", Where: balance.Forwarded, Device: uplink,
		Mode: m.config.Mode, Logger: m.log,
	})
	if err != nil {
		return err
	}
	m.router = &router{path: path, inode: inode, balancer: b}
	return nil
}

// ensureUplink makes the missing parts of the veth pair between the node's bridge and
// the router. It reports whether anything was missing.
func (m *Mesh) ensureUplink(path string) (bool, error) {
	c := m.config
	// Connections to the node's 127.0.0.1 are led to the router, too.
	if err := link.Sysctl("net/ipv4/conf/"+c.Bridge+"/route_localnet", "1"); err != nil {
		return false, err
	}
	changed, err := m.link.EnsureBridgeVeth(link.BridgeVeth{
		Name: m.uplinkPeer(), Bridge: c.Bridge, Peer: uplink, Gateway: c.BridgeGateway, MAC: ipam.MAC(c.Sandbox),
		Address: netip.PrefixFrom(c.Sandbox, c.BridgeSubnet.Bits()),
	}, path)
	if err != nil {
		return changed, err
	}
	return changed, link.Within(path, func() error {
		for _, device := range []string{"all", uplink, networkBridge} {
			// Packets from a client and replies to it use different devices.
			if err := link.Sysctl("net/ipv4/conf/"+device+"/rp_filter", "0"); err != nil {
				return err
			}
			if err := link.Sysctl("net/ipv4/conf/"+device+"/send_redirects", "0"); err != nil {
				return err
			}
		}
		return link.Sysctl("net/ipv4/ip_forward", "1")
	})
}

// closeRouter removes the mesh from the namespace, if that still exists.
func (m *Mesh) closeRouter(ctx context.Context) error {
	if m.router == nil {
		return nil
	}
	router := m.router
	m.router = nil
	if inode, err := inodeOf(router.path); err != nil || inode != router.inode {
		return router.balancer.Close()
	}
	return errors.Join(
		router.balancer.Destroy(ctx), router.balancer.Close(),
		withFilter(router.path, func(c *nft.Conn) error {
			return errors.Join(c.Delete(nft.Bridge, meshTable), c.Delete(nft.IPv4, meshTable))
		}),
		m.link.Remove(m.uplinkPeer()))
}

// setRouter configures the router for the published ports.
func (m *Mesh) setRouter(ctx context.Context, s State, r routing) error {
	m.router.forwarding.wanted = planRouter(m.config, s, r.snat)
	m.router.steering.wanted = planSteering(s)
	if !m.router.forwarding.upToDate() || !m.router.steering.upToDate() {
		err := withFilter(m.router.path, func(c *nft.Conn) error {
			return errors.Join(m.router.steering.set(c), m.router.forwarding.set(c))
		})
		if err != nil {
			return err
		}
	}
	return m.router.balancer.Set(ctx, r.services)
}

// withFilter calls f with a connection to the packet filter of the namespace at path.
func withFilter(path string, f func(*nft.Conn) error) error {
	return link.Within(path, func() error {
		c, err := nft.Open()
		if err != nil {
			return err
		}
		return errors.Join(f(c), c.Close())
	})
}

// inodeOf returns the inode of the namespace that is pinned at path now.
func inodeOf(path string) (uint64, error) {
	var st unix.Stat_t
	if err := unix.Stat(path, &st); err != nil {
		return 0, &os.PathError{Op: "stat", Path: path, Err: err}
	}
	return st.Ino, nil
}
