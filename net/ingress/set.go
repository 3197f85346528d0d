// SPDX-License-Identifier: Apache-2.0

package ingress

import (
	"context"
	"errors"
	"fmt"

	"skep/net/nft"
)

// Set makes the kernel follow s. It is idempotent, and its cost grows with what has
// changed: a changed backend is one transaction. If it fails it may be called again.
//
// A port that another program holds is no error, see [Mesh.Conflicts].
func (m *Mesh) Set(ctx context.Context, s State) error {
	if s.Namespace != "" && (s.Slot < 1 || s.Slot > lastSlot) {
		return fmt.Errorf("configure routing mesh: slot %d is not between 1 and %d", s.Slot, lastSlot)
	}
	if err := m.acquire(ctx); err != nil {
		return fmt.Errorf("configure routing mesh: %w", err)
	}
	defer m.release()
	if err := m.set(ctx, s); err != nil {
		return fmt.Errorf("configure routing mesh: %w", err)
	}
	return nil
}

// set removes ports on the node first and adds them last. So the router serves every
// port that the node leads to it.
func (m *Mesh) set(ctx context.Context, s State) error {
	m.state = s
	if err := m.guardRelays(); err != nil {
		return err
	}
	if s.Namespace == "" {
		return m.remove(ctx)
	}
	r := s.route(m.config.Sandbox)
	m.routing, m.removed = r, false
	if err := m.publish(m.alreadyPublished(r)); err != nil {
		return err
	}
	if err := m.openRouter(ctx, s.Namespace); err != nil {
		return err
	}
	if err := m.setRouter(ctx, s, r); err != nil {
		return err
	}
	return m.publishAvailable(ctx, r)
}

// remove removes the mesh, from the node to the router.
func (m *Mesh) remove(ctx context.Context) error {
	if m.removed {
		return nil
	}
	m.routing = routing{}
	err := errors.Join(
		m.publish(nil), m.filter.Delete(nft.IPv4, planNode(m.config, nil).Name),
		m.closeRouter(ctx), m.link.Remove(m.uplinkPeer()))
	m.node = table{}
	m.reserve(routing{})
	m.report(ctx, nil)
	m.removed = err == nil
	return err
}
