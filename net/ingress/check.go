// SPDX-License-Identifier: Apache-2.0

package ingress

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"skep/net/nft"
)

// Check compares the kernel with the last state, on the node and in containers'
// namespaces, and repairs it. It returns the number of repairs. It tries again to
// publish the ports that another program held.
func (m *Mesh) Check(ctx context.Context) (repaired int, err error) {
	if err = m.acquire(ctx); err != nil {
		return 0, fmt.Errorf("check routing mesh: %w", err)
	}
	defer m.release()
	if m.state.Namespace != "" {
		if repaired, err = m.repair(ctx); err != nil {
			err = fmt.Errorf("check routing mesh: %w", err)
		}
	}
	n, containersErr := m.repairContainers(ctx)
	return repaired + n, errors.Join(err, containersErr)
}

func (m *Mesh) repair(ctx context.Context) (repaired int, err error) {
	count := func(changed bool) {
		if changed {
			repaired++
		}
	}
	if len(m.relays.wanted.Chains) > 0 { // it comes first, because the proxy's sockets are open without it
		changed, relaysErr := m.relays.repair(m.filter)
		count(changed)
		if relaysErr != nil {
			return repaired, relaysErr
		}
	}
	inode, err := inodeOf(m.state.Namespace)
	if err != nil {
		return repaired, err
	}
	if m.router == nil || m.router.inode != inode {
		// Nothing was set, or net/overlay has made the namespace anew.
		return 1, m.set(ctx, m.state)
	}
	changed, err := m.ensureUplink(m.router.path)
	count(changed)
	if err != nil {
		return repaired, err
	}
	err = withFilter(m.router.path, func(c *nft.Conn) error {
		steering, steeringErr := m.router.steering.repair(c)
		count(steering)
		forwarding, forwardingErr := m.router.forwarding.repair(c)
		count(forwarding)
		return errors.Join(steeringErr, forwardingErr)
	})
	if err != nil {
		return repaired, err
	}
	n, err := m.router.balancer.Check(ctx)
	repaired += n
	if err != nil {
		return repaired, err
	}
	changed, err = m.node.repair(m.filter)
	count(changed)
	// This tries again what failed before, such as ports that were not free.
	return repaired, errors.Join(err, m.set(ctx, m.state))
}

// Inspect compares the kernel with the last state, on the node and in containers'
// namespaces, and describes the differences. It changes nothing. It compares tables
// and devices only; [Mesh.Check] also repairs addresses and routes.
func (m *Mesh) Inspect(ctx context.Context) (faults []string, err error) {
	if err = m.acquire(ctx); err != nil {
		return nil, fmt.Errorf("inspect routing mesh: %w", err)
	}
	defer m.release()
	if m.state.Namespace == "" {
		return nil, nil
	}
	if inode, err := inodeOf(m.state.Namespace); err != nil || m.router == nil || m.router.inode != inode {
		return []string{"the ingress network's namespace was replaced"}, nil
	}
	check := func(ok bool, fault string) {
		if !ok {
			faults = append(faults, fault)
		}
	}
	_, ok, err := m.link.Device(m.uplinkPeer())
	check(ok, "the routing mesh's router is not connected to the node's bridge")
	ok, nodeErr := m.node.matches(m.filter)
	check(ok, "the node's nftables table of published ports was changed")
	err = errors.Join(err, nodeErr, withFilter(m.router.path, func(c *nft.Conn) error {
		ok, forwardingErr := m.router.forwarding.matches(c)
		check(ok, "the routing mesh's forwarding table was changed")
		ok, steeringErr := m.router.steering.matches(c)
		check(ok, "the routing mesh's table for replies was changed")
		return errors.Join(forwardingErr, steeringErr)
	}))
	n, balancerErr := m.router.balancer.Inspect(ctx)
	check(n == 0, fmt.Sprintf("the routing mesh's load balancer was changed (%d differences)", n))
	containerFaults, containersErr := m.inspectContainers(ctx)
	if err = errors.Join(err, balancerErr, containersErr); err != nil {
		return nil, fmt.Errorf("inspect routing mesh: %w", err)
	}
	return append(faults, containerFaults...), nil
}

func (m *Mesh) inspectContainers(ctx context.Context) (faults []string, err error) {
	m.mu.Lock()
	all := maps.Clone(m.containers)
	m.mu.Unlock()
	var errs []error
	for _, path := range slices.Sorted(maps.Keys(all)) {
		ok, err := all[path].matches(ctx)
		errs = append(errs, err)
		if !ok && err == nil {
			faults = append(faults, "a task's nftables table for published ports was changed: "+path)
		}
	}
	return faults, errors.Join(errs...)
}

func (m *Mesh) repairContainers(ctx context.Context) (repaired int, err error) {
	m.mu.Lock()
	all := maps.Clone(m.containers)
	m.mu.Unlock()
	var errs []error
	for path, c := range all {
		n, exists, err := c.repair(ctx)
		repaired += n
		errs = append(errs, err)
		if exists {
			continue
		}
		m.mu.Lock()
		if m.containers[path] == c {
			delete(m.containers, path)
		}
		m.mu.Unlock()
	}
	return repaired, errors.Join(errs...)
}
