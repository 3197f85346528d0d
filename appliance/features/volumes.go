package features

import (
	"context"
	"slices"

	"skep/admin/engine"
	"skep/admin/engine/pipeline"
	"skep/admin/engine/volumeapi/volumecheck"
	"skep/admin/problems"
	"skep/appliance/manager"
	"skep/appliance/manager/volumes"
	"skep/appliance/parts"
	"skep/appliance/status"
	"skep/appliance/volumehost"
	"skep/appliance/wire/control"
	"skep/appliance/wire/volumerpc"
	"skep/net/lease"
)

// Volumes are swarm volumes: they move between nodes, and have copies, failover and backups.
type Volumes struct {
	// Host has this node's data of them, and Nodes reaches that of any node.
	Host  *volumehost.Host
	Nodes volumerpc.Nodes
	// Use asks the managers which volumes services use.
	Use volumehost.UseQuery
	// Listen opens the port at which nodes renew the leases of volumes with automatic failover.
	Listen lease.Listener
}

// Extend implements [engine.Feature].
func (Volumes) Extend(a *engine.API) engine.Extension {
	return engine.Extension{
		Routes:     slices.Concat(a.SwarmVolumes.Routes(), a.Folders.Routes()),
		PeerRoutes: append(a.Folders.PeerRoutes(), a.SwarmVolumes.PeerRoute(), a.SwarmVolumes.TaskVolumesRoute()),
		Steps:      []pipeline.Step{a.SwarmVolumes.Step(), a.SwarmVolumes.ImplicitStep(a.DeclaredVolumes)},
		Problems:   volumecheck.Problems,
	}
}

// Work implements [Feature].
func (v Volumes) Work() Work {
	var onDisk status.LastKnown[[]problems.Problem] // a disk that hangs must not keep the node from reporting just that
	return Work{
		Loops:         []parts.Loop{parts.NewLoop("scratch space", v.Host.Sweep)}, // removes what an earlier process has left
		LeaderLoops:   []manager.Loop{v.LeaderLoop()},
		ControlRoutes: []control.Route{v.Use.Route(), v.Use.ElsewhereRoute()},
		Problems: []func(problems.Facts) []problems.Problem{func(f problems.Facts) []problems.Problem {
			return onDisk.Get(func() []problems.Problem { return v.Host.Problems(f) })
		}},
	}
}

// LeaderLoop returns the loop that moves, copies and backs up the volumes.
func (v Volumes) LeaderLoop() manager.Loop {
	return manager.Loop{Name: "volumes", Run: func(ctx context.Context, t manager.Term) error {
		return volumes.Run(ctx, volumes.Config{Store: t.Store, Nodes: v.Nodes, Logger: t.Logger, Listen: v.Listen, Leads: t.Leads})
	}}
}
