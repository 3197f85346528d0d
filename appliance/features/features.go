// Package features declares the additions to the core, each in one file: its routes, its steps in the pipeline for
// services, its problems and its loops. appliance/features.go lists those that a node has.
package features

import (
	"context"

	"skep/admin/engine"
	"skep/admin/problems"
	"skep/appliance/manager"
	"skep/appliance/membership"
	"skep/appliance/parts"
	"skep/appliance/wire/control"
	"skep/store"
)

// Feature is an addition to the core.
type Feature interface {
	engine.Feature
	// Work returns what it does besides serving the API. It is called after Extend.
	Work() Work
}

// Work is what a feature adds to a running node. Each field may be empty.
type Work struct {
	// Loops run on every unlocked node, ManagerLoops on every manager, and LeaderLoops on the leader.
	Loops        []parts.Loop
	ManagerLoops []func(context.Context, store.Proposer) error
	LeaderLoops  []manager.Loop
	// ControlRoutes are served to other nodes while this one is a manager.
	ControlRoutes []control.Route
	// Problems find those of the feature on this node.
	Problems []func(problems.Facts) []problems.Problem
	// Sealed are its encrypted files. Each is encrypted again before an old key is deleted.
	Sealed []membership.Sealed
}

// List has the features of a node.
type List []Feature

// ForAPI returns the list for [engine.Config].
func (l List) ForAPI() (all []engine.Feature) {
	for _, f := range l {
		all = append(all, f)
	}
	return all
}

// Work returns the work of all features.
func (l List) Work() (all Work) {
	for _, f := range l {
		w := f.Work()
		all.Loops = append(all.Loops, w.Loops...)
		all.ManagerLoops = append(all.ManagerLoops, w.ManagerLoops...)
		all.LeaderLoops = append(all.LeaderLoops, w.LeaderLoops...)
		all.ControlRoutes = append(all.ControlRoutes, w.ControlRoutes...)
		all.Problems = append(all.Problems, w.Problems...)
		all.Sealed = append(all.Sealed, w.Sealed...)
	}
	return all
}
