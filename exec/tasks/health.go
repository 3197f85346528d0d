package tasks

import (
	"context"
	"time"

	"github.com/moby/moby/api/types/container"

	"skep/exec/containers/execs"
	"skep/store/labelspec"
	"skep/store/object"
	"skep/store/object/ready"
)

// In Swarm, an unhealthy task is stopped and replaced. Under Compose the container keeps running, and a service can ask
// for that by the label skep.health=report. The health then only appears in the task's status, which this file arranges.

// reportGrace is how long a task whose health is only reported has to pass its check before it
// counts as running all the same. The check may need a service that waits for this one.
const reportGrace = 30 * time.Second

// onlyReportsHealth reports whether the task runs whatever its health check says.
func (c *Controller) onlyReportsHealth() bool {
	return labelspec.ReportsHealth(c.a.Revision.Service.Labels)
}

// reportHealth reports a change in the health of a running task's container. A controller can change a task's status
// only by returning, so the new health is returned as a ready.RunningError, which does not end the task. It returns
// nil if the health is unchanged, even if a failing check has printed other output.
func (c *Controller) reportHealth(ctx context.Context, state container.HealthStatus) error {
	health := object.ReasonNone
	var problem string // the error text for the status
	switch state {
	case container.Starting:
		health, problem = object.ReasonUnchecked, labelspec.Unchecked
	case container.Unhealthy:
		health, problem = object.ReasonUnhealthy, labelspec.Unhealthy
	case container.Healthy, container.NoHealthcheck:
	default: // the container has ended, which Wait reports
		return nil
	}
	if health == c.heard.health {
		return nil
	}
	if health == object.ReasonUnhealthy {
		if in, err := c.x.Containers.Inspect(ctx, c.name, false); err == nil && healthOutput(in.State) != "" {
			problem += "; " + healthOutput(in.State)
		}
	}
	c.heard.health = health
	c.heard.trouble = problem
	return c.heard.news()
}

// awaitsMigration ends the error of a task for which [Controller.isExcused] holds.
const awaitsMigration = "has not passed its health check" + object.MayMigrate

// isExcused reports whether a task that has never been healthy gets more time. Most health checks have no start_period,
// and would end a long migration in the entrypoint. A server that has yet to open a port therefore gets the time that it
// would have without a check, and its retries count from then.
func (c *Controller) isExcused(ctx context.Context, config *container.Config) bool {
	d, check := c.demands(config), config.Healthcheck
	isServer := len(d.ports) > 0 || d.exposesAny
	if check.StartPeriod > 0 || !isServer {
		return false
	}
	if pid, open, err := c.sockets(ctx); err == nil && time.Since(c.heard.healthSince) < ready.DefaultLimit {
		c.heard.hasConnected = c.heard.hasConnected || hasConnection(pid)
		if d.mayMigrate(open.accepting(pid), c.heard.hasConnected) {
			c.heard.migratedAt = time.Now()
		}
	}
	return time.Since(c.heard.migratedAt) < execs.HealthPatience(check)
}
