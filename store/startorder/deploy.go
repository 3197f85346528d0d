package startorder

import (
	"reflect"
	"slices"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/labelspec"
	"skep/store/object"
)

// Created completes a service that store.CreateService has returned. Its spec has passed [Draft.Check].
func Created(s *object.Service) {
	s.Order, _ = parse(&s.Spec)
	if s.Order != nil && len(s.Order.Command) > 0 {
		s.Order.Run = object.PreDeployRun{Deploy: 1, State: object.PreDeployDue}
	}
}

// Changed completes a service s that store.UpdateService has made of old. deploys is set if the
// update changes what the tasks run.
func Changed(old, s *object.Service, deploys bool) {
	if dormant(old, &s.Spec, deploys) {
		return
	}
	s.Order, _ = parse(&s.Spec)
	if s.Order == nil || len(s.Order.Command) == 0 {
		return
	}
	switch {
	case deploys, old.AwaitsPreDeploy() && runsAgain(old, s):
		s.Order.Run = object.PreDeployRun{Deploy: old.Version.Index + 1, State: object.PreDeployDue, Base: old.ClearedVersion()}
	case old.Order != nil:
		s.Order.Run = old.Order.Run
	}
}

// runsAgain reports whether an update that changes no task begins a new run of a command that has
// not succeeded. A scale does not.
func runsAgain(old, s *object.Service) bool {
	return !slices.Equal(old.Order.Command, s.Order.Command) ||
		old.Order.Run.State == object.PreDeployFailed && reflect.DeepEqual(old.Spec.Mode, s.Spec.Mode)
}

// SetsCommand reports whether an update sets, changes or removes the pre-deploy command, or gives
// effect to one that was stored unchecked. That needs the right to change what the tasks run.
func SetsCommand(old *object.Service, spec *swarm.ServiceSpec, deploys bool) bool {
	unchecked := old.Order == nil && spec.Labels[labelspec.PreDeploy] != ""
	return changesCommand(&old.Spec, spec) || unchecked && !dormant(old, spec, deploys)
}

// dormant reports whether an update leaves alone a service that has no order. It may have labels
// from a version that did not know them, and a scale must neither start nor refuse those.
func dormant(old *object.Service, spec *swarm.ServiceSpec, deploys bool) bool {
	return old != nil && old.Order == nil && !deploys &&
		!changesCommand(&old.Spec, spec) && old.Spec.Labels[labelspec.After] == spec.Labels[labelspec.After]
}
