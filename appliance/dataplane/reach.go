package dataplane

import (
	"context"
	"maps"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"skep/appliance/wire"
	"skep/net/ingress"
	"skep/store/pace"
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
	// nodes. One answer is enough.
	reachTasks = 2
	reachNodes = 64
)

// route is the way to a node's tasks on one network. One can be broken while the others work, as
// when a firewall drops the ESP packets of encrypted networks.
type route struct {
	network string // its name
	node    netip.Addr
}

// silence is how often in a row a route has not answered, and the tasks that were pinged last.
type silence struct {
	misses int
	tasks  []string
}

// reachWatch sends those pings.
type reachWatch struct {
	cfg       *Config
	reg       *registry
	unreached atomic.Pointer[map[string][]netip.Addr] // the last result
}

// WatchReach finds the nodes whose tasks do not answer, until ctx ends.
func (w *reachWatch) WatchReach(ctx context.Context) error {
	var silent map[route]silence
	for interval := reachInterval; pace.Pause(ctx, interval) == nil; {
		last := silent
		silent, interval = map[route]silence{}, reachInterval
		unreached := map[string][]netip.Addr{}
		for r, tasks := range w.silentRoutes(ctx) {
			s := silence{1, tasks}
			// Tasks that end as soon as they start are silent, too, but each only once.
			if slices.ContainsFunc(tasks, func(id string) bool { return slices.Contains(last[r].tasks, id) }) {
				s.misses += last[r].misses
			}
			if silent[r], interval = s, reachRetry; s.misses >= reachMisses {
				unreached[r.network] = append(unreached[r.network], r.node)
				slices.SortFunc(unreached[r.network], netip.Addr.Compare)
			}
		}
		w.unreached.Store(&unreached)
	}
	return nil
}

// Unreached returns, by the name of a network, the addresses of the nodes that are up, and whose
// tasks on that network do not answer this one.
func (w *reachWatch) Unreached() map[string][]netip.Addr {
	if nodes := w.unreached.Load(); nodes != nil {
		return *nodes
	}
	return nil
}

// silentRoutes returns the routes on which no task answered, with the tasks that were pinged.
func (w *reachWatch) silentRoutes(ctx context.Context) map[route][]string {
	now := w.reg.snapshot()
	d := now.plan
	if d == nil {
		return nil
	}
	silent := map[route][]string{}
	for _, n := range byID(d.networks) {
		targets := d.input.reachTargets(n)
		if len(targets) == 0 {
			continue
		}
		from := w.reachSource(d, n, now.containers)
		if from.path == "" {
			continue
		}
		bounded, cancel := context.WithTimeout(ctx, probeTimeout)
		// What cannot be sent is not answered: this node's own links may be gone. A container that
		// has ended meanwhile is not the source of the next round.
		echoes, _ := w.cfg.Echo(bounded, from.path, from.sources, slices.Collect(maps.Keys(targets)))
		cancel()
		to := func(e wire.Endpoint) route { return route{n.spec.Name, d.input.view.Hosts[e.Node].Shown()} }
		for _, e := range targets {
			silent[to(e)] = append(silent[to(e)], e.ID)
		}
		for address, e := range targets {
			if _, ok := echoes[address]; ok {
				delete(silent, to(e))
			}
		}
	}
	return silent
}

// reachTargets returns some active tasks of each other node, by their addresses.
func (in *input) reachTargets(n *localNetwork) map[netip.Addr]wire.Endpoint {
	targets, chosen := map[netip.Addr]wire.Endpoint{}, map[string]int{}
	for _, id := range slices.Sorted(maps.Keys(n.spec.Endpoints)) {
		e := n.spec.Endpoints[id]
		if e.Node == in.self.node || len(e.Addresses) == 0 || in.backendState(e) != active {
			continue
		}
		if count, known := chosen[e.Node]; count < reachTasks && (known || len(chosen) < reachNodes) {
			chosen[e.Node]++
			targets[e.Addresses[0]] = e
		}
	}
	return targets
}

// reachSource returns the router of the mesh, or a container of this node on the network.
func (w *reachWatch) reachSource(d *desired, n *localNetwork, containers []*attachedContainer) probeSource {
	if n.spec.Ingress {
		if path, ok := w.cfg.Overlay.Namespace(n.spec.ID); ok && d.mesh != nil && d.meshID == n.spec.ID {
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
