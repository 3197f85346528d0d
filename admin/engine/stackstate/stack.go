// Package stackstate reads a stack from the swarm's state, in the forms that package release works with. That package
// is also part of the command line, and therefore does not import the store.
package stackstate

import (
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
	"skep/admin/engine/swarmstate"
	"skep/admin/release"
	"skep/store"
	"skep/store/object"
	"skep/store/volumes"
)

// Stack returns the services and tasks of a stack, and the nodes, in the form from which package release plans a
// deploy and judges its progress.
func Stack(s *store.Snapshot, name string) release.State {
	state := release.State{Variables: StackVariables(s, name), Unfilled: map[string]bool{}}
	state.History = s.History(name)
	if decided, ok := s.StackDecisions.Get(name); ok {
		state.Updates = decided.Updates
		state.Mounts = decided.Mounts
	}
	known := map[string]bool{} // the cache of UpToDate
	for o := range s.Services.All() {
		if o.PendingDelete || o.Spec.Labels[api.StackLabel] != name {
			continue
		}
		shown := o.Service
		shown.Spec = swarmstate.NameNetworks(s, o.Spec)
		if o.PreviousSpec != nil {
			shown.PreviousSpec = new(swarmstate.NameNetworks(s, *o.PreviousSpec))
		}
		state.Services = append(state.Services, shown)
		for t := range s.Tasks.By(store.ByService, o.ID) {
			state.Tasks = append(state.Tasks, Task(s, t, known))
		}
	}
	for v := range s.Volumes.All() {
		if volumes.Unfilled(v) {
			state.Unfilled[v.Name] = true
		}
	}
	for n := range s.Nodes.All() {
		state.Nodes = append(state.Nodes, n.Shown())
	}
	state.Rotated = rotated(s, state.History)
	return state
}

// Task returns a task as package release sees it. known is the cache of [swarmstate.UpToDate].
func Task(s *store.Snapshot, t *object.Task, known map[string]bool) release.Task {
	task := release.Task{
		Task: swarmstate.TaskWithReason(s, t), UpToDate: swarmstate.UpToDate(s, t, known), PreDeploy: t.IsPreDeploy(),
		Serving: t.Serving, Served: t.Served,
	}
	if t.RunningSince != 0 {
		task.RunningSince = time.Unix(0, t.RunningSince)
	}
	return task
}

// StackSpecs returns the specs of a stack's services by their names, without the services that are being removed.
func StackSpecs(s *store.Snapshot, name string) map[string]swarm.ServiceSpec {
	specs := map[string]swarm.ServiceSpec{}
	for o := range s.Services.All() {
		if !o.PendingDelete && o.Spec.Labels[api.StackLabel] == name {
			specs[o.Spec.Name] = o.Spec
		}
	}
	return specs
}

// rotated returns the IDs of the secrets that a stack has from "secret update". A deploy stores its secrets before its
// release, so they are those that are younger than a deploy that has them. That need not be the last one: a service
// keeps its secret through a deploy that fails or is rolled back.
func rotated(s *store.Snapshot, history []*object.Release) map[string]bool {
	ids := map[string]bool{}
	for i, r := range history {
		if isDeployOfFile := !r.IsRollback() && release.LastOfFile(history[:i+1]) == r; !isDeployOfFile {
			continue
		}
		for _, spec := range r.Specs() {
			for _, id := range object.PayloadIDs(spec.TaskTemplate.ContainerSpec) {
				if o, ok := s.Secrets.Get(id); ok && o.CreatedAt.After(r.CreatedAt) {
					ids[id] = true
				}
			}
		}
	}
	return ids
}

// StackVariables returns the variables that a stack was last deployed with, or nil. Storing a release deletes the
// stack's own record, so if that record exists, it is newer than the last release.
func StackVariables(s *store.Snapshot, name string) *object.StackVariables {
	if o, ok := s.Stacks.Get(name); ok {
		return o.Variables
	}
	if last := s.LastRelease(name); last != nil {
		return last.Variables
	}
	return nil
}
