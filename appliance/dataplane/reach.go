package dataplane

import (
	"context"
	"maps"
	"net/netip"
	"slices"
	"time"

	"skep/appliance/base"
	"skep/net/ingress"
)

// A node can have its session while the traffic between containers does not reach it, as when a
// firewall drops the data port. So each node pings a few tasks of the others.
const (
	reachInterval = 15 * time.Second
	// reachRetry is the interval while a node does not answer, and reachMisses how often it may
	// do so before it is named.
	reachRetry  = 3 * time.Second
	reachMisses = 3
	// reachTasks is how many tasks of a node are pinged on one network, and reachNodes how many
	// nodes in all. One answer is enough.
	reachTasks = 2
	reachNodes = 64
)

// WatchReach finds the nodes whose tasks do not answer, until ctx ends.
func (p *Plane) WatchReach(ctx context.Context) error {
	misses := map[netip.Addr]int{}
	for interval := reachInterval; base.Pause(ctx, interval) == nil; {
		last := misses
		misses, interval = map[netip.Addr]int{}, reachInterval
		var unreached []netip.Addr
		for _, node := range p.silentNodes(ctx) {
			misses[node], interval = last[node]+1, reachRetry
			if misses[node] >= reachMisses {
				unreached = append(unreached, node)
			}
		}
		p.unreached.Store(&unreached)
	}
	return nil
}

// Unreached returns the addresses of the nodes that are up, and whose tasks do not answer this one.
func (p *Plane) Unreached() []netip.Addr {
	if list := p.unreached.Load(); list != nil {
		return *list
	}
	return nil
}

// silentNodes returns the addresses of the nodes of which tasks were pinged and none answered.
func (p *Plane) silentNodes(ctx context.Context) (silent []netip.Addr) {
	p.mu.Lock()
	d, containers := p.plan, slices.Collect(maps.Values(p.containers))
	p.mu.Unlock()
	if d == nil {
		return nil
	}
	answered := map[string]bool{} // by node; it has those that were pinged
	for _, n := range byID(d.networks) {
		targets := d.input.reachTargets(n, answered)
		if len(targets) == 0 {
			continue
		}
		from := p.reachSource(d, n, containers)
		if from.path == "" {
			continue
		}
		bounded, cancel := context.WithTimeout(ctx, probeTimeout)
		// What cannot be sent is not answered: this node's own links may be gone. A container that
		// has ended meanwhile is not the source of the next round.
		echoes, _ := p.cfg.Echo(bounded, from.path, from.sources, slices.Collect(maps.Keys(targets)))
		cancel()
		for target, node := range targets {
			_, ok := echoes[target]
			answered[node] = answered[node] || ok
		}
	}
	for node, ok := range answered {
		if !ok {
			silent = append(silent, d.input.view.Hosts[node].Address)
		}
	}
	slices.SortFunc(silent, netip.Addr.Compare)
	return silent
}

// reachTargets returns addresses of active tasks on other nodes that have not answered yet, each
// with its node.
func (in *input) reachTargets(n *localNetwork, answered map[string]bool) map[netip.Addr]string {
	targets, chosen := map[netip.Addr]string{}, map[string]int{}
	for _, id := range slices.Sorted(maps.Keys(n.spec.Endpoints)) {
		e := n.spec.Endpoints[id]
		if e.Node == in.self.node || answered[e.Node] || len(e.Addresses) == 0 || in.backendState(e) != active {
			continue
		}
		if count, known := chosen[e.Node]; count < reachTasks && (known || len(chosen) < reachNodes) {
			chosen[e.Node]++
			targets[e.Addresses[0]] = e.Node
		}
	}
	return targets
}

// reachSource returns the router of the mesh, or a container of this node on the network.
func (p *Plane) reachSource(d *desired, n *localNetwork, containers []*attachedContainer) probeSource {
	if n.spec.Ingress {
		if path, ok := p.cfg.Overlay.Namespace(n.spec.ID); ok && d.mesh != nil && d.meshID == n.spec.ID {
			return probeSource{path: path, sources: []netip.Addr{ingress.RouterAddress(d.mesh.Slot)}}
		}
		return probeSource{}
	}
	for _, c := range containers {
		if from := c.sourceOn(n.spec.ID); from.path != "" {
			return from
		}
	}
	return probeSource{}
}

func (c *attachedContainer) sourceOn(network string) probeSource {
	c.mu.Lock()
	defer c.mu.Unlock()
	o, ok := overlayOn(c.endpoint, network)
	if !ok || !c.up {
		return probeSource{}
	}
	return probeSource{path: c.attachment.Namespace, sources: addressesOf(o.Addresses)}
}
