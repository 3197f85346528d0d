package dataplane

import (
	"maps"
	"slices"
	"sync"
	"time"

	"skep/appliance/wire"
	"skep/store/pace"
)

// registry has what plans are made from, the current plan, and the containers that follow it. One lock covers them all,
// so that no container misses a plan.
type registry struct {
	cfg    *Config
	wakeup chan struct{} // size 1: wakes Run

	mu         sync.Mutex
	view       *wire.NetworkView             // guarded by mu; nil if the node is in no swarm
	ipsec      *wire.IPsecKeys               // guarded by mu
	viewSet    bool                          // guarded by mu; Set was called
	suspected  map[string]bool               // guarded by mu; nodes; it is replaced, not changed
	containers map[string]*attachedContainer // guarded by mu; by ID
	// leaving are endpoints of this node that are in a lower state than the managers
	// say, by task. It is replaced, not changed.
	leaving map[string]backendState // guarded by mu
	// roundsBegun and roundsEnded count the rounds of Run. roundEnd is closed when the
	// next one ends.
	roundsBegun, roundsEnded uint64        // guarded by mu
	roundEnd                 chan struct{} // guarded by mu
	// plan is the current one, which containers that connect follow. Only Run replaces
	// it.
	plan        *desired      // guarded by mu
	planChanged chan struct{} // guarded by mu; closed when plan is replaced
	// adopted are the networks of containers that an earlier process connected, until
	// there is a first plan.
	adopted map[string]bool // guarded by mu
	started time.Time
	// planErr is why the last plan was not applied, nil if it was.
	planErr error // guarded by mu
}

// snapshot is the registry at one instant.
type snapshot struct {
	view       *wire.NetworkView
	plan       *desired
	planErr    error
	containers []*attachedContainer
}

func (reg *registry) snapshot() snapshot {
	reg.mu.Lock()
	defer reg.mu.Unlock()
	return snapshot{reg.view, reg.plan, reg.planErr, slices.Collect(maps.Values(reg.containers))}
}

// Set sets the managers' view. If it is nil, the node is in no swarm, and all its
// networks of the swarm are removed. Set does not wait for the kernel.
func (reg *registry) Set(v *wire.NetworkView) {
	reg.mu.Lock()
	reg.view, reg.viewSet = v, true
	if v == nil {
		reg.ipsec = nil // another swarm has others
	}
	reg.pruneLeaving()
	reg.mu.Unlock()
	reg.Refresh()
}

// Suspect tells that gossip suspects a node to be dead, or no longer does. While it
// does, the node's endpoints get no connections, unless their service has no others,
// and existing connections to them are cut.
func (reg *registry) Suspect(node string, dead bool) {
	reg.mu.Lock()
	next := maps.Clone(reg.suspected)
	if dead {
		next[node] = true
	} else {
		delete(next, node)
	}
	reg.suspected = next
	reg.mu.Unlock()
	reg.Refresh()
}

// Refresh makes a new plan from the same view. It does not block.
func (reg *registry) Refresh() { pace.Signal(reg.wakeup) }

// input returns the input of the next plan, and the last plan. ok is false if no plan
// is to be made yet; then in has only the node and the view.
func (reg *registry) input() (in input, last *desired, ok bool) {
	reg.mu.Lock()
	defer reg.mu.Unlock()
	if !reg.viewSet || reg.holdsBack() {
		return input{self: thisNode{node: reg.cfg.NodeID()}, view: reg.view}, nil, false
	}
	in = input{
		self: thisNode{node: reg.cfg.NodeID()}, view: reg.view, suspected: reg.suspected, leaving: reg.leaving,
		ipsec: reg.ipsec, attached: map[string]bool{},
	}
	if in.view != nil {
		in.self.mtu = reg.cfg.MTU(in.view.Hosts[in.self.node].Address)
	}
	for _, c := range reg.containers {
		for _, o := range c.endpoint.Overlays {
			in.attached[o.Network] = true
		}
	}
	return in, reg.plan, true
}

// storedViewTimeout is how long the networks of an earlier process are kept as they
// are while the only view is the stored one.
const storedViewTimeout = 30 * time.Second

// holdsBack reports whether the view may be older than the networks that an earlier
// process made for containers which still run, or than the routes of its proxy. Applying
// such a view would disconnect them. The caller holds mu.
func (reg *registry) holdsBack() bool {
	if reg.plan != nil || reg.view == nil || !reg.view.Stored || time.Since(reg.started) >= storedViewTimeout {
		return false
	}
	for id := range reg.adopted {
		if reg.attached(id) {
			return true
		}
	}
	return reg.cfg.EarlierProxy
}

// attached reports whether a container uses the network or waits for it. The caller
// holds mu.
func (reg *registry) attached(network string) bool {
	for _, c := range reg.containers {
		for _, o := range c.endpoint.Overlays {
			if o.Network == network {
				return true
			}
		}
	}
	return false
}

// setPlan makes d the current plan and returns the registered containers, which are to
// follow it.
//
// Invariant: a network stays as long as a container uses it. setPlan keeps the network
// for containers that are registered already, and those that register later do not
// find it in d. There is one exception: a network whose VXLAN ID d gives to another is
// not kept for a container that registered after the plan was made.
func (reg *registry) setPlan(d *desired) []*attachedContainer {
	reg.mu.Lock()
	defer reg.mu.Unlock()
	if d.input.view != nil && reg.plan != nil {
		numbers := d.vxlanIDs()
		for id, had := range reg.plan.networks {
			if d.networks[id] == nil && !numbers[vxlanIDOf(had)] && reg.attached(id) {
				d.networks[id] = had
				reg.Refresh()
			}
		}
	}
	reg.plan = d
	close(reg.planChanged)
	reg.planChanged = make(chan struct{})
	return slices.Collect(maps.Values(reg.containers))
}

// setPlanErr notes the result of applying the last plan.
func (reg *registry) setPlanErr(err error) {
	reg.mu.Lock()
	defer reg.mu.Unlock()
	reg.planErr = err
}

// container returns a registered container, nil if it is not [followed].
func (reg *registry) container(id string) *attachedContainer {
	reg.mu.Lock()
	defer reg.mu.Unlock()
	return reg.containers[id]
}

// add registers a container, which follows every plan from now on.
func (reg *registry) add(c *attachedContainer) {
	reg.mu.Lock()
	defer reg.mu.Unlock()
	reg.containers[c.endpoint.ID] = c
	reg.restore(c.endpoint)
}

// remove unregisters a container. Networks that only it was on are removed by the next
// plan.
func (reg *registry) remove(c *attachedContainer) {
	reg.mu.Lock()
	delete(reg.containers, c.endpoint.ID)
	reg.mu.Unlock()
	reg.Refresh()
}

func (reg *registry) current() *desired {
	reg.mu.Lock()
	defer reg.mu.Unlock()
	return reg.plan
}
