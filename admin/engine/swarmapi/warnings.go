package swarmapi

import (
	"context"
	"path"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
	"skep/admin/engine/hostapi"
	"skep/admin/engine/pipeline"
	"skep/admin/engine/swarmstate"
	"skep/store"
	"skep/store/homes"
	"skep/store/object"
	"skep/store/warning"
)

// Docker accepts some requests whose result surprises most users. Refusing them would break scripts, so the reply has a
// warning. "docker stack deploy" drops the warnings of a new service, so an update repeats those about the spec.

// warningsStep reports what may surprise the caller. Nobody reads the warnings of a release: its plan had them.
func (a *API) warningsStep() pipeline.Step {
	return pipeline.Step{For: pipeline.Request | pipeline.Rollback | pipeline.Plan, Report: func(ctx context.Context, c *pipeline.Change) {
		c.Warnings = append(c.Warnings, a.changeWarnings(ctx, c)...)
	}}
}

// changeWarnings is the list of warnings for requests and plans alike. A plan also warns of what several services do
// together, so its steps leave that out.
func (a *API) changeWarnings(ctx context.Context, c *pipeline.Change) warning.List {
	s, old, spec, byRelease := c.State, c.Old, *c.Spec, c.Is(pipeline.Plan)
	warned := old // the version whose risks the user has seen
	if stack := spec.Labels[api.StackLabel]; !byRelease && stack != "" && s.LastRelease(stack) == nil {
		warned = nil // only Docker's client has deployed it
	}
	running := a.inspectOnce(ctx, s, old)
	ofChange := dueWarnings(s, warned, spec, homes.ReplacementWarnings)
	ofSpec := a.SpecWarnings(spec)
	if byRelease {
		ofVolumes, ofMounts := a.VolumeWarnings(c).Split()
		ofChange = slices.Concat(ofVolumes, a.openedWarnings(s, old, spec, privateInFile), ofChange)
		ofSpec = append(ofSpec, ofMounts...)
		// A release makes a task with a named volume wait for its node, so only directories alone are at risk.
		isNamedVolume := func(m mount.Mount) bool { return m.Type == mount.TypeVolume && m.Source != "" }
		if !slices.ContainsFunc(object.MountsOf(&spec.TaskTemplate), isNamedVolume) {
			ofSpec = append(ofSpec, homes.MoveWarnings(s, spec)...)
		}
	} else {
		ofChange = slices.Concat(ofChange, dueWarnings(s, warned, spec, homes.MoveWarnings), homes.SplitWarnings(s, spec),
			a.VolumeWarnings(c), a.openedWarnings(s, old, spec, privateByCommand))
	}
	if old == nil {
		return slices.Concat(ofChange, ofSpec, newAnonymousWarnings(spec))
	}
	ofChange = slices.Concat(ofChange, dormantWarnings(old, spec), scheduleWarnings(old, spec), passwordWarnings(old, spec), anonymousWarnings(s, old, spec, running))
	if !byRelease { // a release runs only the jobs that are due, in their order, and waits for the outcome
		ofChange = slices.Concat(ofChange, rerunWarnings(old, spec), migrationWarnings(s, old, spec), healthWarnings(s, old, spec, running))
	}
	return append(ofChange, ofSpec...)
}

// dueWarnings returns all risks of a spec if it replaces tasks, and otherwise only those that it adds. old may be nil.
func dueWarnings(s *store.Snapshot, old *object.Service, spec swarm.ServiceSpec, risks func(*store.Snapshot, swarm.ServiceSpec) warning.List) warning.List {
	switch {
	case object.ScaledToZero(&spec):
		return nil
	case swarmstate.ReplacesTasks(s, old, spec), object.ScaledToZero(&old.Spec):
		return risks(s, spec)
	}
	known := risks(s, old.Spec)
	return slices.DeleteFunc(risks(s, spec), known.Has)
}

// SpecWarnings returns the warnings that follow from a spec alone.
func (a *API) SpecWarnings(spec swarm.ServiceSpec) warning.List {
	warnings := slices.Concat(LabelWarnings(spec), endpointWarnings(spec), constraintWarnings(spec), retryWarnings(spec))
	c := spec.TaskTemplate.ContainerSpec
	if c == nil {
		return warnings
	}
	for _, m := range c.Mounts {
		if m.ReadOnly && receivesMounts(m) {
			warnings = append(warnings, warning.Once(warning.WritableSubmounts, spec.Name+" "+m.Source,
				"service %s mounts %s read-only, but can write to disks that are mounted there later on the node: "+
					"to hide those, use the propagation rprivate", spec.Name, m.Source))
		}
	}
	return append(warnings, hostapi.VolatileWarnings(a.Volatile, &container.HostConfig{Mounts: c.Mounts})...)
}

// receivesMounts reports whether a bind mount gets the mounts that its machine makes later. By default, a directory above
// the node's data does. Of those, a manager knows only the root.
func receivesMounts(m mount.Mount) bool {
	if o := m.BindOptions; o != nil && o.Propagation != "" {
		return o.Propagation != mount.PropagationPrivate && o.Propagation != mount.PropagationRPrivate
	}
	return m.Type == mount.TypeBind && path.Clean(m.Source) == "/"
}

// constraintWarnings names the constraints with an unknown attribute.
func constraintWarnings(spec swarm.ServiceSpec) (warnings warning.List) {
	if spec.TaskTemplate.Placement == nil {
		return nil
	}
	for _, text := range spec.TaskTemplate.Placement.Constraints {
		key, _, _ := strings.Cut(text, "=")
		key = strings.Trim(key, "! \t")
		// Each attribute of an empty node differs from a value, but an unknown attribute never matches.
		differs, err := object.ParseConstraints([]string{key + "!=value"})
		if err == nil && !object.Match(differs, &object.Node{}) {
			warnings = append(warnings, warning.Once(warning.UnknownConstraint, spec.Name+" "+key,
				"nodes have no attribute %s, so service %s cannot run on any node: "+
					"use one such as node.hostname, node.role or node.labels.NAME", key, spec.Name))
		}
	}
	return warnings
}
