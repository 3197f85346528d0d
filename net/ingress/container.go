// SPDX-License-Identifier: Apache-2.0

package ingress

import (
	"context"
	"errors"
	"fmt"

	"skep/net/link"
	"skep/net/nft"
)

// The routing table for replies, and the priority of the rule that selects it.
const (
	routeTable   = 100
	rulePriority = 100
)

// attachedContainer is a container on the ingress network.
type attachedContainer struct {
	// lock guards the fields below it. It holds a value while it is taken.
	lock   chan struct{}
	config Container
	inode  uint64
	table  table
}

// Join sets up a container's namespace for the routing mesh: wire ports are redirected
// to the container's ports, and replies are sent back to the mesh. The device must
// exist. Join is idempotent, and what it makes ends with the namespace.
func (m *Mesh) Join(ctx context.Context, config Container) error {
	if !config.Address.Addr().Is4() || !config.Subnet.Addr().Is4() {
		return fmt.Errorf("join the routing mesh: address %s in subnet %s: not IPv4", config.Address, config.Subnet)
	}
	inode, err := inodeOf(config.Namespace)
	if err != nil {
		return fmt.Errorf("join the routing mesh: %w", err)
	}
	m.mu.Lock()
	c := m.containers[config.Namespace]
	if c == nil || c.inode != inode {
		c = &attachedContainer{lock: make(chan struct{}, 1), inode: inode}
		m.containers[config.Namespace] = c
	}
	m.mu.Unlock()
	select {
	case c.lock <- struct{}{}:
	case <-ctx.Done():
		return fmt.Errorf("join the routing mesh: %w", context.Cause(ctx))
	}
	defer func() { <-c.lock }()
	c.config = config
	// The table may be that of another container, which had the same path.
	c.table = table{}
	if _, err := c.ensure(c.table.set); err != nil {
		return fmt.Errorf("join the routing mesh: %w", err)
	}
	return nil
}

// ensure makes what is missing in the namespace. set writes the table. It reports
// whether a route was missing.
func (c *attachedContainer) ensure(set func(*nft.Conn) error) (changed bool, err error) {
	err = withFilter(c.config.Namespace, func(conn *nft.Conn) (err error) {
		for name, value := range c.config.sysctls() {
			if err = link.Sysctl(name, value); err != nil {
				return err
			}
		}
		listeners, err := link.RoutedReplies(routeTable, listenerPriority)
		if err != nil {
			return err
		}
		c.table.wanted = planContainer(c.config, listeners)
		if err = set(conn); err != nil {
			return err
		}
		if err = link.KeepHalfClosed(); err != nil {
			return err
		}
		changed, err = link.EnsureSourceRoute(link.SourceRoute{
			Interface: c.config.Interface, Address: c.config.Address.Addr(), Subnet: c.config.Subnet,
			Gateway: c.config.Gateway, GatewayMAC: gatewayMAC(), Table: routeTable, Priority: rulePriority,
		})
		return err
	})
	return changed, err
}

func (c Container) sysctls() map[string]string {
	return map[string]string{
		// Packets from clients arrive by the ingress network's device, while the route to
		// the client uses another one.
		"net/ipv4/conf/all/rp_filter":                 "0",
		"net/ipv4/conf/" + c.Interface + "/rp_filter": "0",
		// If two clients have the same address and port, the kernel changes the port of
		// the second. Older kernels then mistake it for an existing connection.
		"net/ipv4/tcp_early_demux": "0",
	}
}

// repair repairs the namespace. It returns the number of repairs, and whether the
// container still exists.
func (c *attachedContainer) repair(ctx context.Context) (repaired int, exists bool, err error) {
	select {
	case c.lock <- struct{}{}:
	case <-ctx.Done():
		return 0, true, context.Cause(ctx)
	}
	defer func() { <-c.lock }()
	if inode, err := inodeOf(c.config.Namespace); err != nil || inode != c.inode || !link.Pinned(c.config.Namespace) {
		return 0, false, nil
	}
	replaced := false
	changed, err := c.ensure(func(conn *nft.Conn) (err error) {
		replaced, err = c.table.repair(conn)
		return err
	})
	for _, did := range []bool{replaced, changed} {
		if did {
			repaired++
		}
	}
	if err != nil {
		err = errors.Join(fmt.Errorf("repair a container on the ingress network in %s", c.config.Namespace), err)
	}
	return repaired, true, err
}

// matches reports whether the container's table is the wanted one, or the namespace no
// longer exists.
func (c *attachedContainer) matches(ctx context.Context) (bool, error) {
	select {
	case c.lock <- struct{}{}:
	case <-ctx.Done():
		return false, context.Cause(ctx)
	}
	defer func() { <-c.lock }()
	if inode, err := inodeOf(c.config.Namespace); err != nil || inode != c.inode || !link.Pinned(c.config.Namespace) {
		return true, nil
	}
	same := false
	err := withFilter(c.config.Namespace, func(conn *nft.Conn) (err error) {
		same, err = c.table.matches(conn)
		return err
	})
	return same, err
}
