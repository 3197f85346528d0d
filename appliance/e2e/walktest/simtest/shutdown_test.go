package simtest

import (
	"context"

	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/hostos"
	"skep/store"
)

func (w *world) ShutDown(name, _ string) {
	p := w.machines[name].running()
	p.host.BeginShutdown()
	p.maintenance.HandOver(p.ctx)
	w.Kill(name)
	for _, c := range p.all() {
		c.stop(143)
	}
	w.PowerOff(name)
	p.wasShutDown = true
}

// atLeader lets a node answer its own requests for maintenance, from the store of its manager while it reaches that.
type atLeader struct {
	hostos.MaintenanceSwarm
	p *process
}

func (atLeader) Settled() <-chan struct{} {
	settled := make(chan struct{})
	close(settled)
	return settled
}

func (atLeader) Healthy(context.Context) error { return nil }

func (a atLeader) Info(ctx context.Context) swarm.Info { return a.p.Info(ctx) }

func (a atLeader) Store(context.Context) (store.Proposer, error) {
	return a.p.stateAt(a.p.membership().leader)
}
