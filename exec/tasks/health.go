package tasks

import (
	"context"
	"time"

	"github.com/moby/moby/api/types/container"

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

// reportHealth returns the error by which a running task gets its container's health into its
// status, or nil if the status has it. Other output of a check that still fails is no news.
func (c *Controller) reportHealth(ctx context.Context, state container.HealthStatus) error {
	health, trouble := object.ReasonNone, ""
	switch state {
	case container.Starting:
		health, trouble = object.ReasonUnchecked, labelspec.Unchecked
	case container.Unhealthy:
		health, trouble = object.ReasonUnhealthy, labelspec.Unhealthy
	case container.Healthy, container.NoHealthcheck:
	default: // it has ended, and Wait hears how
		return nil
	}
	if health == c.heard.health {
		return nil
	}
	if health == object.ReasonUnhealthy {
		if in, err := c.x.Containers.Inspect(ctx, c.name, false); err == nil && healthOutput(in.State) != "" {
			trouble += "; " + healthOutput(in.State)
		}
	}
	c.heard.health = health
	c.heard.trouble = trouble
	return c.heard.news()
}
