package dataplane

import (
	"context"
	"maps"
	"slices"
)

// setPlan makes d the current plan and returns the registered containers, which are to
// follow it.
//
// Invariant: a network stays as long as a container uses it. setPlan keeps the network
// for containers that are registered already, and those that register later do not
// find it in d. There is one exception: a network whose VXLAN ID d gives to another is
// not kept for a container that registered after the plan was made.
func (p *Plane) setPlan(d *desired) []*attachedContainer {
	p.mu.Lock()
	defer p.mu.Unlock()
	if d.input.view != nil && p.plan != nil {
		numbers := d.vxlanIDs()
		for id, had := range p.plan.networks {
			if d.networks[id] == nil && !numbers[vxlanIDOf(had)] && p.attached(id) {
				d.networks[id] = had
				p.wake()
			}
		}
	}
	p.plan = d
	close(p.planChanged)
	p.planChanged = make(chan struct{})
	return slices.Collect(maps.Values(p.containers))
}

// lockContainer waits until no other call works on the container. The returned
// function unlocks it.
func (p *Plane) lockContainer(ctx context.Context, id string) (func(), error) {
	for {
		p.mu.Lock()
		other, ok := p.busy[id]
		if !ok {
			mine := make(chan struct{})
			p.busy[id] = mine
			p.mu.Unlock()
			return func() {
				p.mu.Lock()
				delete(p.busy, id)
				p.mu.Unlock()
				close(mine)
			}, nil
		}
		p.mu.Unlock()
		select {
		case <-other:
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}

// setPlanErr notes the result of applying the last plan.
func (p *Plane) setPlanErr(err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.planErr = err
}

// container returns a registered container, nil if it is not [followed].
func (p *Plane) container(id string) *attachedContainer {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.containers[id]
}

// add registers a container, which follows every plan from now on.
func (p *Plane) add(c *attachedContainer) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.containers[c.endpoint.ID] = c
	p.restore(c.endpoint)
}

// remove unregisters a container. Networks that only it was on are removed by the next
// plan.
func (p *Plane) remove(c *attachedContainer) {
	p.mu.Lock()
	delete(p.containers, c.endpoint.ID)
	p.mu.Unlock()
	p.wake()
}

func (p *Plane) current() *desired {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.plan
}
