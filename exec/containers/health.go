package containers

import (
	"cmp"
	"context"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/events"

	"skep/exec/containers/execs"
)

// resetHealthLocked begins the health of a run. It is called before anybody sees the container run.
func (c *instance) resetHealthLocked() {
	if len(execs.HealthCommand(&c.record.Config)) > 0 {
		c.health = &container.Health{Status: container.Starting}
	}
}

// checkHealth runs the container's health check until ctx ends.
func (e *Engine) checkHealth(ctx context.Context, c *instance) {
	r := c.Record()
	cmd := execs.HealthCommand(&r.Config)
	if len(cmd) == 0 {
		return
	}
	h := *r.Config.Healthcheck
	started := c.Status().StartedAt
	for {
		wait := execs.HealthDelay(&h, started, c.healthStatus())
		timer := time.NewTimer(wait)
		select {
		case <-timer.C:
		case <-ctx.Done():
			timer.Stop()
			return
		}
		frozenBefore := c.frost.awaitThaw(ctx)
		if c.Status().Paused {
			continue
		}
		begin := time.Now()
		res := e.execs.Probe(ctx, c, cmd, execs.HealthTimeout(&h))
		if ctx.Err() != nil {
			return
		}
		if frozen := c.frost.awaitThaw(ctx) - frozenBefore; failedByFreeze(res, frozen) {
			continue
		}
		was, is := c.noteHealth(res, h.Retries, begin.Sub(started) < h.StartPeriod)
		if was != is {
			e.events.Container(c, events.Action("health_status: "+string(is)))
		}
	}
}

// failedByFreeze reports whether snapshots may be why a check has failed. A container may be frozen briefly every second,
// so a check that takes longer always meets a freeze, and must count all the same.
func failedByFreeze(res *container.HealthcheckResult, frozen time.Duration) bool {
	return res.ExitCode != 0 && frozen > res.End.Sub(res.Start)/10
}

func (c *instance) healthStatus() container.HealthStatus {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.health == nil {
		return container.NoHealthcheck
	}
	return c.health.Status
}

// noteHealth adds a result. starting says that the check began within the start period.
func (c *instance) noteHealth(res *container.HealthcheckResult, retries int, starting bool) (was, is container.HealthStatus) {
	c.mu.Lock()
	defer c.mu.Unlock()
	h := *cmp.Or(c.health, &container.Health{Status: container.Starting})
	was = h.Status
	h = execs.AddHealthResult(h, res, retries, starting)
	c.health = &h
	c.wakeLocked()
	return was, h.Status
}
