package swarmapi

import (
	"context"
	"fmt"
	"path"
	"slices"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/homes"
	"skep/store/labelspec"
	"skep/store/object"
)

// An image can add a health check and volumes, which the spec does not show. Reading the image may need its registry, so
// these warnings look at the container that the update replaces.

// onlyContainerTimeout is how long an update waits for a node, for the sake of a warning.
const onlyContainerTimeout = 500 * time.Millisecond

// replacementWarnings returns the warnings for an update that replaces or ends the tasks of a service.
func (a *API) replacementWarnings(ctx context.Context, s *store.Snapshot, old *object.Service, spec swarm.ServiceSpec) []string {
	if spec.TaskTemplate.ContainerSpec == nil || !endsTasks(s, old, spec) {
		return nil
	}
	running := a.onlyContainer(ctx, s, old)
	if object.ScaledToZero(&spec) {
		return anonymousWarnings(old.Spec, running)
	}
	return append(healthWarnings(spec, running), anonymousWarnings(old.Spec, running)...)
}

// endsTasks reports whether a spec replaces, moves or stops the tasks of a service.
func endsTasks(s *store.Snapshot, old *object.Service, spec swarm.ServiceSpec) bool {
	return replacesTasks(s, old, spec) || homes.Evicts(s, spec) || object.ScaledToZero(&spec)
}

// onlyContainer describes the container of a replicated service that runs one task. Otherwise the result is empty:
// replicas expect to be replaced.
func (a *API) onlyContainer(ctx context.Context, s *store.Snapshot, svc *object.Service) (c container.InspectResponse) {
	runsOne := svc.Spec.Mode.Replicated != nil && s.CountTasks(svc.ID).Running == 1
	if !runsOne {
		return c
	}
	ctx, cancel := context.WithTimeout(ctx, onlyContainerTimeout)
	defer cancel()
	for t := range s.Tasks.By(store.ByService, svc.ID) {
		serves := t.Status.State == swarm.TaskStateRunning && !t.IsPreDeploy()
		if serves && t.Status.ContainerStatus != nil {
			c, _ = a.Logs.inspectOn(ctx, t.NodeID, t.Status.ContainerStatus.ContainerID) // the update must work without that node
			break
		}
	}
	return c
}

// healthWarnings warns of an update that the service's health check cannot stop.
func healthWarnings(spec swarm.ServiceSpec, running container.InspectResponse) []string {
	hasCheck := running.State != nil && running.State.Health != nil
	if own := spec.TaskTemplate.ContainerSpec.Healthcheck; own != nil {
		hasCheck = !slices.Equal(own.Test, []string{"NONE"})
	}
	if !hasCheck || !labelspec.ReportsHealth(spec.Labels) {
		return nil
	}
	return []string{fmt.Sprintf("service %s has the label %s=%s, so this update succeeds even if the new tasks are unhealthy: check skep status afterwards, or set the label to %s",
		spec.Name, labelspec.Health, labelspec.HealthReport, labelspec.HealthEnforce)}
}

// anonymousWarnings names the anonymous volumes of a container of the spec old.
func anonymousWarnings(old swarm.ServiceSpec, running container.InspectResponse) (warnings []string) {
	for _, point := range running.Mounts {
		isNamed := slices.ContainsFunc(old.TaskTemplate.ContainerSpec.Mounts, func(m mount.Mount) bool {
			return !isAnonymous(m) && path.Clean(m.Target) == point.Destination
		})
		if isWritten := point.Type == mount.TypeVolume && point.RW; isWritten && !isNamed {
			warnings = append(warnings, fmt.Sprintf("the next task of service %s starts without the files at %s, which are in the anonymous volume %s "+
				"until the old task leaves the history (skep service ps %[1]s names its node): to keep files there, mount a named volume", old.Name, point.Destination, point.Name))
		}
	}
	return warnings
}

// newAnonymousWarnings names the anonymous volumes of a new service with one task, before they have files to lose.
func newAnonymousWarnings(spec swarm.ServiceSpec) (warnings []string) {
	r := spec.Mode.Replicated
	if hasOneTask := r != nil && (r.Replicas == nil || *r.Replicas == 1); !hasOneTask {
		return nil
	}
	for _, m := range object.MountsOf(&spec.TaskTemplate) {
		if isAnonymous(m) && !m.ReadOnly {
			warnings = append(warnings, fmt.Sprintf("each task of service %s gets a new anonymous volume at %s: to keep files there, give the mount a source", spec.Name, m.Target))
		}
	}
	return warnings
}

// isAnonymous reports whether a mount gives each task a new volume. With options of a driver, it may be a share instead.
func isAnonymous(m mount.Mount) bool {
	o := m.VolumeOptions
	hasOptions := o != nil && o.DriverConfig != nil && len(o.DriverConfig.Options) > 0
	return m.Type == mount.TypeVolume && m.Source == "" && !hasOptions
}
