package engine

import (
	"skep/admin"
	"skep/admin/api"
	"skep/admin/engine/pipeline"
	"skep/admin/engine/swarmcheck"
)

// Feature is an addition to the core, as far as the API is concerned.
type Feature interface {
	// Extend returns what it adds to an API whose core is assembled.
	Extend(*API) Extension
}

// Extension is what a feature adds to the API. Each field may be empty.
type Extension struct {
	// Routes are for clients, and PeerRoutes for managers.
	Routes, PeerRoutes []admin.Route
	// MachineRoutes are about one node. A manager passes them on to the node that a request names.
	MachineRoutes []api.Route
	// Steps join the pipeline through which every change of a service goes.
	Steps []pipeline.Step
	// Problems finds the feature's problems in the swarm's state.
	Problems swarmcheck.Check
}

func (a *API) add(e Extension) {
	p := &a.parts
	p.addedRoutes = append(p.addedRoutes, e.Routes...)
	p.addedPeerRoutes = append(p.addedPeerRoutes, e.PeerRoutes...)
	p.machines.MachineRoutes = append(p.machines.MachineRoutes, e.MachineRoutes...)
	a.Services.Added = append(a.Services.Added, e.Steps...)
	if e.Problems != nil {
		p.monitor.Checks = append(p.monitor.Checks, e.Problems)
	}
}
