package swarmapi

import (
	"context"
	"path"
	"slices"
	"sync"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin/engine/swarmstate"
	"skep/store"
	"skep/store/datapath"
	"skep/store/homes"
	"skep/store/labelspec"
	"skep/store/object"
	"skep/store/volumes"
	"skep/store/warning"
)

// An image can add a health check and volumes, which the spec does not show. Reading the image may need its registry, so
// these warnings look at the container that the update replaces.

// inspectTimeout is how long an update waits for a node, for the sake of a warning.
const inspectTimeout = 500 * time.Millisecond

// endsTasks reports whether a spec replaces, moves or stops the tasks of a service.
func endsTasks(s *store.Snapshot, old *object.Service, spec swarm.ServiceSpec) bool {
	return swarmstate.ReplacesTasks(s, old, spec) || homes.Evicts(s, spec) || object.ScaledToZero(&spec)
}

// An inspection describes one of the containers of a service. The result is empty if none runs.
type inspection func() container.InspectResponse

// inspectOnce returns an inspection that asks a node at its first call only.
func (a *API) inspectOnce(ctx context.Context, s *store.Snapshot, svc *object.Service, timeout time.Duration) inspection {
	return sync.OnceValue(func() (c container.InspectResponse) {
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		for t := range s.Tasks.By(store.ByService, svc.ID) {
			serves := t.Status.State == swarm.TaskStateRunning && !t.IsPreDeploy()
			if serves && t.Status.ContainerStatus != nil {
				c, _ = a.Logs.inspectOn(ctx, t.NodeID, t.Status.ContainerStatus.ContainerID) // the update must work without that node
				break
			}
		}
		return c
	})
}

// healthWarnings warns of an update that the service's health check cannot stop.
func healthWarnings(s *store.Snapshot, old *object.Service, spec swarm.ServiceSpec, running inspection) warning.List {
	if !labelspec.ReportsHealth(spec.Labels) || object.ScaledToZero(&spec) {
		return nil
	}
	// An update of a replicated store waits for each replica to become healthy, in spite of the label.
	if !endsTasks(s, old, spec) || !hasHealthCheck(spec, running) || object.HasReplicaVolumes(&spec) {
		return nil
	}
	return warning.List{warning.New(warning.HealthNotEnforced, spec.Name,
		"service %s has the label %s=%s, so this update succeeds even if the new tasks are unhealthy: check 'skep status' afterwards, or set the label to %s",
		spec.Name, labelspec.Health, labelspec.HealthReport, labelspec.HealthEnforce)}
}

// hasHealthCheck reports whether a spec has a health check, or else whether the service's containers have one.
func hasHealthCheck(spec swarm.ServiceSpec, running inspection) bool {
	if c := spec.TaskTemplate.ContainerSpec; c != nil && c.Healthcheck != nil {
		return !slices.Equal(c.Healthcheck.Test, []string{"NONE"})
	}
	state := running().State
	return state != nil && state.Health != nil
}

// anonymousWarnings names the anonymous volumes without a record that an update leaves behind. Their node hands them on
// only to the next task there.
func anonymousWarnings(s *store.Snapshot, old *object.Service, spec swarm.ServiceSpec, running inspection) (warnings warning.List) {
	// Replicas expect to be replaced.
	runsOne := object.HasOneTask(&old.Spec) && s.CountTasks(old.ID).Running == 1
	isHandedOn := !homes.Evicts(s, spec) && !object.ScaledToZero(&spec)
	if !runsOne || isHandedOn {
		return nil
	}
	for _, point := range running().Mounts {
		isNamed := slices.ContainsFunc(volumes.AllMounts(s, old.Spec.Name, &old.Spec.TaskTemplate), func(m mount.Mount) bool {
			return !object.IsAnonymous(m) && path.Clean(m.Target) == point.Destination
		})
		holdsData := datapath.InContainer(point.Destination) && !labelspec.DataAnywhere(spec.Labels)(point.Destination)
		if isWritten := point.Type == mount.TypeVolume && point.RW; isWritten && !isNamed && holdsData {
			warnings = append(warnings, warning.New(warning.AnonymousVolumeLeft, old.Spec.Name+" "+point.Destination,
				"the next task of service %s starts without the files at %s, which stay in the anonymous volume %s "+
					"('skep service ps %[1]s' shows its node): to keep using them, mount that volume by its name", old.Spec.Name, point.Destination, point.Name))
		}
	}
	return warnings
}

// keptFilesWarnings names the anonymous volumes that may hide a new image's files. That is right for a database, but some
// images have their code there. Only the node can tell whether a task has changed the files.
func keptFilesWarnings(s *store.Snapshot, old *object.Service, spec swarm.ServiceSpec, running inspection) (warnings warning.List) {
	if ContainerOf(old.Spec).Image == ContainerOf(spec).Image {
		return nil
	}
	warn := func(volume, target string) {
		if !labelspec.DataAnywhere(spec.Labels)(target) {
			warnings = append(warnings, warning.Once(warning.AnonymousVolumeHides, spec.Name+" "+target,
				"service %s keeps its files at %s, in volume %s, if a task has changed any of them: if they are no data, and it should always get those of the new image, give it the label %s",
				spec.Name, target, volume, labelspec.AddAnywhere(spec.Labels, target)))
		}
	}
	switch {
	case object.HasOneTask(&spec):
		for _, m := range volumes.AnonymousMounts(s, spec.Name, &spec.TaskTemplate) {
			if volumes.MayHaveData(volumes.Named(s, m.Source)) {
				warn(m.Source, m.Target)
			}
		}
	case spec.Mode.Global != nil: // its nodes have named the volumes
		for _, point := range running().Mounts {
			if object.IsAnonymousName(point.Name) {
				warn(point.Name, point.Destination)
			}
		}
	}
	return warnings
}
