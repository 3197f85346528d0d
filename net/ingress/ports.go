// SPDX-License-Identifier: Apache-2.0

package ingress

import (
	"context"
	"maps"
	"slices"

	"github.com/moby/moby/api/types/network"
	"golang.org/x/sys/unix"

	"skep/net/link"
	"skep/net/publish"
)

// alreadyPublished returns the ports that the kernel leads to the router already.
func (m *Mesh) alreadyPublished(r routing) []publish.NodePort {
	return slices.DeleteFunc(r.nodePorts(), func(l publish.NodePort) bool { return !m.published[l] })
}

// publishAvailable publishes every port that no other program holds.
func (m *Mesh) publishAvailable(ctx context.Context, r routing) error {
	m.report(ctx, m.reserve(r))
	// A port that was published before stays, so that its connections go on.
	return m.publish(slices.DeleteFunc(r.nodePorts(), func(l publish.NodePort) bool { return !m.reserved[l] && !m.published[l] }))
}

// reserve reserves the ports of r. It first releases all others, which may have the same numbers at
// other addresses. It returns those that another program holds.
func (m *Mesh) reserve(r routing) (conflicts []Conflict) {
	gone := maps.Clone(m.reserved)
	for _, l := range r.nodePorts() {
		delete(gone, l)
	}
	for l := range gone {
		delete(m.reserved, l)
		m.config.Ports.Release(portSpec(l))
	}
	for _, p := range r.published {
		for _, l := range p.nodePorts() {
			if m.reserved[l] {
				continue
			}
			if _, err := m.config.Ports.Take(portSpec(l)); err != nil {
				conflicts = append(conflicts, p.conflict("%v", err))
				continue
			}
			m.reserved[l] = true
		}
	}
	return conflicts
}

// report keeps the problems for [Mesh.Conflicts], and logs the new ones.
func (m *Mesh) report(ctx context.Context, conflicts []Conflict) {
	problems := routing{fallbacks: m.routing.fallbacks, conflicts: slices.Concat(m.routing.conflicts, conflicts)}
	m.mu.Lock()
	before := m.reported
	m.reported = problems
	m.mu.Unlock()
	for _, c := range problems.conflicts {
		if !slices.Contains(before.conflicts, c) {
			m.log.WarnContext(ctx, "could not reserve a published port", "service_id", c.Service, "port", c.Port, "protocol", c.Protocol, "err", c.Reason)
		}
	}
	for service, reason := range problems.fallbacks {
		if before.fallbacks[service] != reason {
			m.log.WarnContext(ctx, "could not preserve client source addresses for a service", "service_id", service, "err", reason)
		}
	}
}

// publish makes the node lead these ports, and no others, to the router.
func (m *Mesh) publish(published []publish.NodePort) error {
	m.node.wanted = withPrivate(planNode(m.config, published), m.config, m.state)
	if err := m.node.set(m.filter); err != nil {
		return err
	}
	next := publishedPorts(m.node.current)
	if changed := changedUDP(m.published, next); len(changed) > 0 {
		// The kernel tracks UDP senders as connections. They have to be translated anew.
		err := m.link.ForgetFlows(func(f link.Flow) bool {
			return f.Protocol == unix.IPPROTO_UDP && changed[f.Destination.Port()] &&
				(f.Answers.Addr() == m.config.Sandbox || f.Answers == f.Destination)
		})
		if err != nil {
			return err
		}
	}
	m.published = next
	return nil
}

// changedUDP returns the UDP ports that are in one of the maps only.
func changedUDP(x, y map[publish.NodePort]bool) map[uint16]bool {
	out := map[uint16]bool{}
	for _, pair := range [][2]map[publish.NodePort]bool{{x, y}, {y, x}} {
		for l := range pair[0] {
			if l.Protocol == network.UDP && !pair[1][l] {
				out[l.Port] = true
			}
		}
	}
	return out
}
