package containers

import (
	"context"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"

	"skep/exec/containers/record"
	"skep/store/errkind"
)

// The containers of swarm tasks are visible to commands such as docker start. But a task ends with its container, and
// the swarm then starts another on the same data, so reviving the old container would run both. A user may therefore
// stop, kill, pause or restart a task's container, but may not start one that has ended, or hide one from its task.

// labelServiceName is the label with the name of the service that a task's container belongs to.
const labelServiceName = "com.docker.swarm.service.name"

// refuseForTask returns nil unless the container is a task's. why continues the error's sentence.
func refuseForTask(r *record.Container, why string) error {
	if !r.IsTask() {
		return nil
	}
	return errkind.Errorf(errdefs.ErrConflict, "container %s belongs to a task of service %s, %s", r.Name, r.Config.Labels[labelServiceName], why)
}

// mayUserStart returns an error if a user tries to start a task's container that has ended. The caller holds c.op.
func mayUserStart(c *instance) error {
	if c.Status().Running {
		return nil
	}
	r := c.Record()
	return refuseForTask(&r, "and only the swarm can start tasks; run 'docker service ps' to see whether the task was replaced, or 'docker service update --force "+
		r.Config.Labels[labelServiceName]+"' to start new tasks")
}

// InspectAtRest is like [Engine.Inspect], but waits until no start, stop or restart of the container is in progress. A
// task therefore does not mistake the middle of a restart for the end of its container.
func (e *Engine) InspectAtRest(ctx context.Context, ref string) (container.InspectResponse, error) {
	c, err := e.index.find(ref)
	if err == nil {
		err = c.lock(ctx)
	}
	if err != nil {
		return container.InspectResponse{}, err
	}
	defer c.unlock()
	return e.Inspect(ctx, ref, false)
}
