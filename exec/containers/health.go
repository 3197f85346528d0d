package containers

import (
	"cmp"
	"context"
	"errors"
	"os"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/events"
	"golang.org/x/sys/unix"

	"skep/exec/containers/health"
	"skep/exec/containers/record"
	"skep/exec/stdio"
)

// resetHealthLocked begins the health of a run. It is called before anybody sees the container run.
func (c *instance) resetHealthLocked() {
	if len(health.Command(&c.record.Config)) > 0 {
		c.health = &container.Health{Status: container.Starting}
	}
}

// checkHealth runs the container's health check until ctx ends.
func (ex *executor) checkHealth(ctx context.Context, c *instance) {
	r := c.Record()
	cmd := health.Command(&r.Config)
	if len(cmd) == 0 {
		return
	}
	h := *r.Config.Healthcheck
	started := c.Status().StartedAt
	for {
		wait := health.Delay(&h, started, c.healthStatus())
		timer := time.NewTimer(wait)
		select {
		case <-timer.C:
		case <-ctx.Done():
			timer.Stop()
			return
		}
		if c.Status().Paused {
			continue
		}
		begin := time.Now()
		res := ex.probeOnce(ctx, c, cmd, health.Timeout(&h))
		if ctx.Err() != nil {
			return
		}
		was, is := c.noteHealth(res, h.Retries, begin.Sub(started) < h.StartPeriod)
		if was != is {
			ex.events.publish(c, events.Action("health_status: "+string(is)))
		}
	}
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
	h = health.AddResult(h, res, retries, starting)
	c.health = &h
	c.wakeLocked()
	return was, h.Status
}

// probeOnce executes the health check.
func (ex *executor) probeOnce(ctx context.Context, c *instance, cmd []string, timeout time.Duration) *container.HealthcheckResult {
	res := &container.HealthcheckResult{Start: time.Now()}
	x := &execution{id: record.NewID(), inst: c, internal: true, req: container.ExecCreateRequest{Cmd: cmd, AttachStdout: true, AttachStderr: true}}
	out := &health.Output{}
	run, stop := context.WithTimeout(ctx, timeout)
	defer stop()
	err := ex.runExec(run, x, [2]uint{}, stdio.Streams{Stdout: out, Stderr: out}, false)
	output := out.String()
	res.End, res.Output = time.Now(), output
	x.mu.Lock()
	code, pid := x.code, x.pid
	x.mu.Unlock()
	switch {
	case errors.Is(run.Err(), context.DeadlineExceeded):
		res.ExitCode = -1
		res.Output = "Health check exceeded timeout (" + timeout.String() + ")"
		if output != "" {
			res.Output += ": " + output
		}
		if left := ex.procs.Signal(c.id, pid, unix.SIGKILL); left != nil && !errors.Is(left, os.ErrProcessDone) {
			ex.logger.WarnContext(ctx, "killed no health check", "container", c.id[:12], "pid", pid, "err", left)
		}
	case code != nil:
		res.ExitCode = *code
		if err != nil {
			res.Output = err.Error()
		}
	default:
		res.ExitCode, res.Output = -1, "health check was not run"
		if err != nil {
			res.Output = err.Error()
		}
	}
	return res
}
