package tasks

import (
	"context"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/swarm"

	"skep/exec/taskerr"
	"skep/store/labelspec"
	"skep/store/object"
)

// reportGrace is how long a task whose health is only reported has to pass its check before it
// counts as running all the same. The check may need a service that waits for this one.
const reportGrace = 30 * time.Second

// onlyReportsHealth reports whether the task runs whatever its health check says.
func (c *Controller) onlyReportsHealth() bool {
	return labelspec.ReportsHealth(c.a.Revision.Service.Labels)
}

// troubleOf returns what the status of a task says of its health.
func troubleOf(t *object.Task) string {
	if t.Status.State == swarm.TaskStateRunning && labelspec.LacksHealth(t.Status.Err) {
		return t.Status.Err
	}
	return ""
}

// reportHealth returns the error by which a running task gets its container's health into its
// status, or nil if the status has it. Other output of a check that still fails is no news.
func (c *Controller) reportHealth(ctx context.Context, state container.HealthStatus) error {
	trouble := ""
	switch state {
	case container.Starting:
		trouble = labelspec.Unchecked
	case container.Unhealthy:
		if labelspec.IsUnhealthy(c.heard.trouble) {
			return nil
		}
		trouble = labelspec.Unhealthy
		if in, err := c.x.Containers.Inspect(ctx, c.name, false); err == nil && healthOutput(in.State) != "" {
			trouble += "; " + healthOutput(in.State)
		}
	case container.Healthy, container.NoHealthcheck:
	default: // it has ended, and Wait hears how
		return nil
	}
	if trouble == c.heard.trouble {
		return nil
	}
	c.heard.trouble = trouble
	return &taskerr.RunningError{Message: c.heard.message, Trouble: trouble}
}
