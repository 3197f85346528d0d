package dataplane

import (
	"context"
	"maps"
	"slices"
	"time"

	"skep/appliance/wire"
	"skep/net/endpoint"
)

// Withdraw waits up to withdrawWait for this node, and then up to othersWait for the other nodes.
const (
	withdrawWait = time.Second
	othersWait   = 5 * time.Second
)

// Withdraw stops new connections to one of this node's containers. It returns when that
// is done, or takes too long. Existing connections go on.
//
// Before the managers stop a task, they have all nodes do this, and Withdraw has
// nothing to do. It is for containers that stop for another reason. The
// acknowledgement tells the managers, which have the other nodes follow, and then say so.
func (reg *registry) Withdraw(ctx context.Context, id string) error {
	c := reg.container(id)
	if c == nil {
		return nil // it is on no network of the swarm
	}
	reg.mu.Lock()
	task := reg.sharedTask(c.endpoint)
	changed := reg.demote(c.endpoint, draining)
	round, done := reg.roundsBegun+1, reg.roundEnd
	reg.mu.Unlock()
	if !changed {
		return nil
	}
	reg.Refresh()
	if err := reg.awaitRound(ctx, round, done); err != nil || task == "" {
		return err
	}
	return reg.awaitDrained(ctx, task)
}

// cutOff makes this node stop sending to a container before the managers know.
func (reg *registry) cutOff(e endpoint.Endpoint) {
	reg.mu.Lock()
	defer reg.mu.Unlock()
	reg.demote(e, absent)
}

// sharedTask returns a container's task if other nodes may send it connections for its service, or
// else "". The caller holds mu.
func (reg *registry) sharedTask(e endpoint.Endpoint) string {
	for _, o := range e.Overlays {
		if reg.wantedState(o) == active && len(reg.view.Hosts) > 1 && reg.view.Networks[o.Network].Endpoints[o.Task].Service != "" {
			return o.Task
		}
	}
	return ""
}

// awaitDrained waits until the leader says that the other nodes send a task no new connections.
// Without a session, or while this node's plan fails, the leader has not heard of the withdrawal.
func (reg *registry) awaitDrained(ctx context.Context, task string) error {
	enough := time.NewTimer(othersWait)
	defer enough.Stop()
	for reg.cfg.HasSession != nil && reg.cfg.HasSession() {
		reg.mu.Lock()
		_, leaving := reg.leaving[task]
		over := !leaving || reg.planErr != nil || reg.view == nil || slices.Contains(reg.view.Drained, task)
		done := reg.roundEnd // each new view begins a round
		reg.mu.Unlock()
		if over {
			return nil
		}
		select {
		case <-done:
		case <-enough.C:
			reg.cfg.Logger.WarnContext(ctx, "stopping a task although other nodes may still send connections to it", "task", task)
			return nil
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return nil
}

// awaitRound waits for the end of a round of Run. done is the roundEnd of the time
// before the round began.
func (reg *registry) awaitRound(ctx context.Context, round uint64, done chan struct{}) error {
	enough := time.NewTimer(withdrawWait)
	defer enough.Stop()
	for {
		select {
		case <-done:
		case <-enough.C:
			reg.cfg.Logger.WarnContext(ctx, "timed out while removing a container from load balancing")
			return nil
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		reg.mu.Lock()
		if reg.roundsEnded >= round {
			reg.mu.Unlock()
			return nil
		}
		done = reg.roundEnd
		reg.mu.Unlock()
	}
}

// demote lowers the state of this node's endpoints of a container. It reports whether
// that changes anything. The caller holds mu.
func (reg *registry) demote(e endpoint.Endpoint, to backendState) (changed bool) {
	next := maps.Clone(reg.leaving)
	for _, o := range e.Overlays {
		now := reg.wantedState(o)
		if was, ok := reg.leaving[o.Task]; ok {
			now = min(now, was)
		}
		if now > to {
			next[o.Task] = to
			changed = true
		}
	}
	if changed {
		reg.leaving = next
	}
	return changed
}

// wantedState returns the state that the managers want for an endpoint.
func (reg *registry) wantedState(o endpoint.Overlay) backendState {
	if reg.view == nil || reg.view.Networks[o.Network] == nil {
		return absent
	}
	return backendStateOf(reg.view.Networks[o.Network].Endpoints[o.Task].State)
}

// restore ends the effect of demote. The caller holds mu.
func (reg *registry) restore(e endpoint.Endpoint) {
	next := maps.Clone(reg.leaving)
	for _, o := range e.Overlays {
		delete(next, o.Task)
	}
	if len(next) != len(reg.leaving) {
		reg.leaving = next
		reg.Refresh()
	}
}

// pruneLeaving removes endpoints that the managers no longer list from leaving. The
// caller holds mu.
func (reg *registry) pruneLeaving() {
	if len(reg.leaving) == 0 {
		return
	}
	next := map[string]backendState{}
	if reg.view != nil {
		for _, m := range reg.view.Networks {
			for id, part := range reg.leaving {
				if _, ok := m.Endpoints[id]; ok {
					next[id] = part
				}
			}
		}
	}
	if len(next) != len(reg.leaving) {
		reg.leaving = next
	}
}

// beginRound begins a round of Run. The round applies everything that was set before.
func (reg *registry) beginRound() uint64 {
	reg.mu.Lock()
	defer reg.mu.Unlock()
	reg.roundsBegun++
	return reg.roundsBegun
}

// endRound tells [registry.awaitRound] that a round has ended, successfully or not.
func (reg *registry) endRound(round uint64) {
	reg.mu.Lock()
	defer reg.mu.Unlock()
	reg.roundsEnded = round
	close(reg.roundEnd)
	reg.roundEnd = make(chan struct{})
}

// leavingDiffers reports whether an endpoint of the network has another entry in
// leaving in o.
func (in *input) leavingDiffers(o input, m *wire.NetworkMembers) bool {
	for _, pair := range [][2]map[string]backendState{{in.leaving, o.leaving}, {o.leaving, in.leaving}} {
		for id, had := range pair[0] {
			if has, ok := pair[1][id]; ok && has == had {
				continue
			}
			if _, ok := m.Endpoints[id]; ok {
				return true
			}
		}
	}
	return false
}
