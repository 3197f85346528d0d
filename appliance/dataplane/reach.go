package dataplane

import (
	"context"
	"maps"
	"net/netip"
	"slices"
	"strings"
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
	// avoidMisses is how often it may do so before the scheduler is told. That only steers new tasks, and a deploy may
	// follow a join within seconds.
	avoidMisses = 2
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
	nodeID  string
}

// silence is how often in a row a route has not answered, and the tasks that were pinged last.
type silence struct {
	misses int
	tasks  []string
}

// reachWatch sends those pings.
type reachWatch struct {
	cfg         *Config
	reg         *registry
	unreached   atomic.Pointer[map[string][]netip.Addr] // the last result
	silentNodes atomic.Pointer[string]
}

// WatchReach finds the nodes whose tasks do not answer, until ctx ends. It calls changed when
// [reachWatch.SilentNodes] has.
func (w *reachWatch) WatchReach(ctx context.Context, changed func()) error {
	var silent map[route]silence
	for interval := reachRetry; pace.Pause(ctx, interval) == nil; {
		last := silent
		silent = map[route]silence{}
		unreached := map[string][]netip.Addr{}
		var avoided []string
		for r, tasks := range w.silentRoutes(ctx) {
			s := silence{1, tasks}
			// Tasks that end as soon as they start are silent, too, but each only once.
			if slices.ContainsFunc(tasks, func(id string) bool { return slices.Contains(last[r].tasks, id) }) {
				s.misses += last[r].misses
			}
			silent[r] = s
			if s.misses >= avoidMisses {
				avoided = append(avoided, r.nodeID)
			}
			if s.misses >= reachMisses {
				unreached[r.network] = append(unreached[r.network], r.node)
				slices.SortFunc(unreached[r.network], netip.Addr.Compare)
			}
		}
		w.unreached.Store(&unreached)
		if w.setSilentNodes(avoided) {
			changed()
		}
		interval = reachInterval
		if len(silent) > 0 {
			interval = reachRetry
		} else if w.awaitPeers(ctx) {
			interval = time.Second // for the others to learn of this node
		}
	}
	return nil
}

// awaitPeers returns when the plan has a network and another node, and reports whether it has had to wait.
func (w *reachWatch) awaitPeers(ctx context.Context) (hasWaited bool) {
	for ctx.Err() == nil {
		w.reg.mu.Lock()
		roundEnd := w.reg.roundEnd
		w.reg.mu.Unlock()
		if d := w.reg.snapshot().plan; d != nil && len(d.networks) > 0 && len(d.input.view.Hosts) > 1 {
			break
		}
		hasWaited = true
		select {
		case <-roundEnd:
		case <-ctx.Done():
		}
	}
	return hasWaited
}

func (w *reachWatch) setSilentNodes(ids []string) (hasChanged bool) {
	const most = 8 // enough to show which end is at fault
	slices.Sort(ids)
	ids = slices.Compact(ids)
	list := strings.Join(ids[:min(len(ids), most)], " ")
	hasChanged = list != w.SilentNodes()
	w.silentNodes.Store(&list)
	return hasChanged
}

// SilentNodes returns the value of the label [labelspec.Unreached].
func (w *reachWatch) SilentNodes() string {
	if list := w.silentNodes.Load(); list != nil {
		return *list
	}
	return ""
}

// UnreachedNetwork returns a network of a container on which other nodes have tasks, none of which answers, or "".
func (w *reachWatch) UnreachedNetwork(ctx context.Context, id string) string {
	const timeout = 500 * time.Millisecond // the caller tries again, and one dead task must not hold it up for long
	c := w.reg.container(id)
	d := w.reg.snapshot().plan
	if c == nil || d == nil {
		return ""
	}
	for _, n := range byID(d.networks) {
		from := c.sourceOn(n.spec.ID)
		if from.path != "" && n.spec.Ingress {
			from = w.reachSource(d, n, nil) // tasks may not talk to each other there
		}
		targets := slices.Collect(maps.Keys(d.input.reachTargets(n)))
		if from.path == "" || len(targets) == 0 {
			continue
		}
		bounded, cancel := context.WithTimeout(ctx, timeout)
		echoes, err := w.cfg.Echo(bounded, from.path, from.sources, targets)
		cancel()
		hasAnswered := func(target netip.Addr) bool {
			_, ok := echoes[target]
			return ok
		}
		if err == nil && !slices.ContainsFunc(targets, hasAnswered) {
			return n.spec.Name
		}
	}
	return ""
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
		to := func(e wire.Endpoint) route { return route{n.spec.Name, d.input.view.Hosts[e.Node].Shown(), e.Node} }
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
