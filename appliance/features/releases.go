package features

import (
	"context"
	"net/http"
	"slices"

	"skep/admin"
	"skep/admin/engine"
	"skep/admin/engine/pipeline"
	"skep/admin/engine/stackapi"
	"skep/admin/engine/stackcopy"
	"skep/admin/engine/stackhistory"
	"skep/admin/engine/stackplan"
	"skep/admin/engine/stackstate"
	"skep/admin/mounts"
	"skep/appliance/manager"
	"skep/store"
)

// Releases deploy a Compose project as a whole, and roll it back.
type Releases struct {
	// Self serves the whole API, with roles and audit. A deploy creates networks, secrets and volumes through it.
	Self http.Handler
	// Audit appends to the audit log of Self.
	Audit func(admin.Record) error
	// Recheck makes this node send test requests to the tasks of a service again. It may be nil.
	Recheck func(serviceID string)

	stacks *stackapi.API
}

// Extend implements [engine.Feature].
func (r *Releases) Extend(a *engine.API) engine.Extension {
	plans := &stackplan.API{Router: a.Router, State: a.State, Services: a.Services, Volumes: a.SwarmVolumes, ReadCompose: mounts.ReadObjects}
	r.stacks = &stackapi.API{
		Router: a.Router, State: a.State, Services: a.Services, Plans: plans, Runs: a.Runs,
		Nodes: a.Nodes, Recheck: r.Recheck, Self: r.Self, Audit: r.Audit,
	}
	return engine.Extension{
		Routes:     slices.Concat(plans.Routes(), r.stacks.Routes()),
		PeerRoutes: r.stacks.PeerRoutes(),
		Steps: []pipeline.Step{
			stackcopy.Step(),
			stackapi.AddedMountsStep(), stackapi.FirstReleasesStep(), stackplan.LastImageStep(), stackhistory.Step(), stackhistory.SweepStep(a.State),
		},
		Problems: stackstate.Problems,
	}
}

// Work implements [Feature].
func (r *Releases) Work() Work {
	return Work{LeaderLoops: []manager.Loop{manager.OnStore("releases", r.CarryOut)}}
}

// CarryOut is the leader's loop that carries out the stored releases; see [stackapi.API.CarryOut].
func (r *Releases) CarryOut(ctx context.Context, s store.Proposer) error {
	return r.stacks.CarryOut(ctx, s)
}
