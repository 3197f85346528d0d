package swarmapi

import (
	"context"
	"path"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin/engine/hostapi"
	"skep/admin/engine/pipeline"
	"skep/store"
	"skep/store/homes"
	"skep/store/labelspec"
	"skep/store/object"
	"skep/store/volumes"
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
	running := a.inspectOnce(ctx, s, old, inspectTimeout)
	var ofChange warning.List
	ofSpec := slices.Concat(a.SpecWarnings(spec), orderWarnings(s, pipeline.Drafted(old, spec)), privateWarnings(c))
	if byRelease {
		ofVolumes, ofMounts := a.VolumeWarnings(c).Split()
		ofChange = slices.Concat(ofVolumes, a.openedWarnings(s, old, spec, privateInFile))
		ofSpec = append(ofSpec, ofMounts...)
	} else {
		ofChange = slices.Concat(homes.SplitWarnings(s, spec), a.VolumeWarnings(c), a.openedWarnings(s, old, spec, privateByCommand))
	}
	if old == nil {
		return slices.Concat(ofChange, ofSpec)
	}
	ofChange = slices.Concat(ofChange, dormantWarnings(old, spec), scheduleWarnings(old, spec), passwordWarnings(old, spec),
		anonymousWarnings(s, old, spec, running), keptFilesWarnings(s, old, spec, running))
	if !byRelease { // a release runs only the jobs that are due, in their order, and waits for the outcome
		ofChange = slices.Concat(ofChange, rerunWarnings(old, spec), migrationWarnings(s, old, spec), healthWarnings(s, old, spec, running))
	}
	return append(ofChange, ofSpec...)
}

// orderWarnings says that the order start-first does not apply to a service.
func orderWarnings(s *store.Snapshot, svc *object.Service) warning.List {
	if !volumes.StartsFirst(svc) || object.IsJob(svc.Spec.Mode) {
		return nil
	}
	data := homes.StopsFirst(s, svc)
	if data == "" {
		return nil
	}
	return warning.List{warning.Once(warning.StopsFirst, svc.Spec.Name+" "+data,
		"service %s is updated stop-first, because with start-first two of its tasks would write to %s: %s",
		svc.Spec.Name, labelspec.DescribeData(data), volumes.AllowWriters(s, svc, data))}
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
