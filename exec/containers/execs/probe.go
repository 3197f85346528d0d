package execs

import (
	"context"
	"errors"
	"time"

	"github.com/moby/moby/api/types/container"

	"skep/exec/containers/record"
	"skep/exec/stdio"
)

// Probe executes a health check once.
func (ex *Executor) Probe(ctx context.Context, c Container, cmd []string, timeout time.Duration) *container.HealthcheckResult {
	res := &container.HealthcheckResult{Start: time.Now()}
	x := &execution{id: record.NewID(), inst: c, internal: true, req: container.ExecCreateRequest{Cmd: cmd, AttachStdout: true, AttachStderr: true}}
	out := &HealthOutput{}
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
		if err := ex.Procs.KillSession(c.Record().ID, pid); err != nil {
			ex.Logger.WarnContext(ctx, "could not kill a health check", "container", c.Record().ID[:12], "pid", pid, "err", err)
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
