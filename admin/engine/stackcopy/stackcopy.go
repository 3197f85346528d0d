// Package stackcopy has the rules that keep a copy of a stack apart from its source, the stack whose data it has started
// with. Both are deployed from the same Compose file, which has the source's host names, ports and passwords.
//
// A stack is a copy until its services and its volumes are removed, so the rules apply to each of its deploys.
// They only read the state. Package volumeapi copies the data.
package stackcopy

import (
	"cmp"
	"slices"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin"
	"skep/admin/api"
	"skep/admin/engine/swarmstate"
	"skep/store"
	"skep/store/errkind"
	"skep/store/object"
)

// clones returns the volumes that make a stack a copy.
func clones(s *store.Snapshot, stack string) (list []*object.Volume) {
	for v := range s.Volumes.All() {
		if v.CloneOf != nil && v.Labels[api.StackLabel] == stack && !v.Removing {
			list = append(list, v)
		}
	}
	return list
}

// Unfinished reports whether a stack is a copy whose first deploy has not succeeded yet. A stack that was removed has
// no history, but its volumes show that it was deployed.
func Unfinished(s *store.Snapshot, stack string) bool {
	list, history := clones(s, stack), s.History(stack)
	wasDeployed := slices.ContainsFunc(list, func(v *object.Volume) bool { return v.CloneOf.Deployed })
	hasSucceeded := slices.ContainsFunc(history, func(r *object.Release) bool { return r.Outcome == object.Succeeded })
	return len(list) > 0 && (!wasDeployed || len(history) > 0 && !hasSucceeded)
}

// MarkDeployed notes in the transaction of a release that tasks may change the stack's copied data.
func MarkDeployed(tx *store.Tx, stack string) {
	for _, v := range clones(tx.Base(), stack) {
		if !v.CloneOf.Deployed {
			v = object.Copy(v)
			v.CloneOf.Deployed = true
			tx.Update(v)
		}
	}
}

// servicesOf returns the services of some stacks, with the names of their networks.
func servicesOf(s *store.Snapshot, stacks ...string) (list []*object.Service) {
	for svc := range s.Services.All() {
		if !svc.PendingDelete && slices.Contains(stacks, svc.Spec.Labels[api.StackLabel]) {
			named := *svc
			named.Spec = swarmstate.NameNetworks(s, svc.Spec)
			list = append(list, &named)
		}
	}
	return list
}

// deploy is one deploy of a copy.
type deploy struct {
	state *store.Snapshot
	stack string
	// sources has the copy's source, then that stack's source, and so on. theirs are their services.
	sources []string
	theirs  []*object.Service
	// isFirst is set until a deploy has succeeded.
	isFirst bool
	wanted  api.StackObjects
	notes   []string
}

// newDeploy finds the sources of a stack: from, unless that is empty, and each stack that one of them is a copy of.
func newDeploy(s *store.Snapshot, stack, from string) deploy {
	d := deploy{state: s, stack: stack}
	for next := cmp.Or(from, SourceOf(s, stack)); next != "" && next != stack && !slices.Contains(d.sources, next); next = SourceOf(s, next) {
		d.sources = append(d.sources, next)
	}
	if len(d.sources) > 0 { // most stacks have none, and each request for a service comes here
		d.theirs = servicesOf(s, d.sources...)
	}
	return d
}

// Isolate returns the objects that a stack gets in place of the wanted ones, and notes on the differences. They are the
// same unless the stack is a copy, or o.From is set. It refuses a copy that could act as its source, or change its data.
func Isolate(s *store.Snapshot, stack string, wanted api.StackObjects, o api.CopyOptions, role admin.Role) (_ api.StackObjects, notes []string, _ error) {
	d := newDeploy(s, stack, o.From)
	if len(d.sources) == 0 {
		return wanted, nil, nil
	}
	d.isFirst, d.wanted = o.From != "" || Unfinished(s, stack), object.Copy(wanted)
	if err := d.checkShared(); err != nil {
		return wanted, nil, err
	}
	if err := d.checkVariables(o, role); err != nil {
		return wanted, nil, err
	}
	if d.isFirst {
		d.wanted.Services = slices.DeleteFunc(d.wanted.Services, func(spec swarm.ServiceSpec) bool { return d.leavesOutJob(&spec) })
	}
	for i := range d.wanted.Services {
		spec := &d.wanted.Services[i]
		d.dropPorts(spec)
		d.dropHosts(spec)
		d.replaceNetworks(spec)
	}
	return d.wanted, d.notes, nil
}

// SourceOf returns the stack of which a stack is a copy, or "".
func SourceOf(s *store.Snapshot, stack string) string {
	if list := clones(s, stack); len(list) > 0 {
		return list[0].CloneOf.Stack
	}
	decided, ok := s.StackDecisions.Get(stack)
	if !ok || decided.CopyOf == "" {
		return ""
	}
	hasVolumes := slices.ContainsFunc(slices.Collect(s.Volumes.All()), func(v *object.Volume) bool { return v.Labels[api.StackLabel] == stack && !v.Removing })
	if !hasVolumes && len(servicesOf(s, stack)) == 0 {
		return "" // a new stack may take the name
	}
	return decided.CopyOf
}

func refuse(format string, args ...any) error {
	return errkind.Errorf(errdefs.ErrFailedPrecondition, format, args...)
}
