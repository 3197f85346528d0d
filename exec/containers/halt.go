package containers

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"skep/exec/containers/record"
	"skep/exec/containers/saving"
	"skep/exec/runspec"
	"skep/exec/shim"
)

// Halt ends all containers as the end of the machine does: each gets its stop signal
// and is killed after its grace period, or after maxGrace if that is positive and
// shorter. One without a timeout gets [saving] time. Nothing is recorded, so the next
// run of the node starts those again whose restart policy says so, as after a power
// cut. It must not be called while [Engine.Run] runs.
func (e *Engine) Halt(ctx context.Context, maxGrace time.Duration) error {
	running, err := os.ReadDir(e.dirs.RunDir(""))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("find containers: %w", err)
	}
	var all errgroup.Group
	for _, d := range running {
		all.Go(func() error { return e.haltOne(ctx, d.Name(), maxGrace) })
	}
	return all.Wait()
}

// HaltSealed is [Engine.Halt] for a node whose records cannot be opened because it is
// locked. Their stop signals are not known, so all containers get SIGTERM, and are
// treated as without a timeout. It uses only RunDir and CgroupParent of c.
func HaltSealed(ctx context.Context, c Config) error {
	return newEngine(c, runspec.Machine{}).Halt(ctx, 0)
}

// haltOne ends one container, which may have no record.
func (e *Engine) haltOne(ctx context.Context, id string, maxGrace time.Duration) error {
	pid, err := shim.ReadPID(e.dirs.RunDir(id))
	if err != nil {
		return e.procs.Kill(ctx, id)
	}
	s, grace := unix.SIGTERM, record.DefaultGrace
	var saver saving.Process
	var getsTime bool
	if c := e.index.get(id); c != nil {
		r := c.Record()
		grace = r.Grace()
		s = r.StopSignal()
		saver = e.saver(&r, pid)
		getsTime = !r.HasGrace() && maySave(saver, s, c.Status())
	} else {
		saver = e.sealedSaver(id, pid)
		getsTime = maySave(saver, s, record.Status{})
	}
	if maxGrace > 0 && (grace < 0 || grace > maxGrace) {
		grace = maxGrace
		getsTime = false
	}
	if e.procs.Signal(id, pid, s) == nil {
		e.procs.Thaw(id)
		if getsTime {
			e.awaitSaved(ctx, id, saver)
		} else {
			e.procs.AwaitEnd(ctx, id, grace)
		}
	}
	return e.procs.Kill(ctx, id)
}

// awaitSaved waits for the end of a container that has no timeout of its own.
func (e *Engine) awaitSaved(ctx context.Context, id string, saver saving.Process) {
	kill := time.Now().Add(record.DefaultGrace)
	_, _ = saving.Stop{ // it is killed in any case, and nothing is recorded
		Watch: e.watcher(ctx, saver),
		Wait: func(early time.Duration) (bool, error) {
			e.procs.AwaitEnd(ctx, id, max(0, time.Until(kill)-early))
			pids, err := e.procs.List(id)
			return len(pids) == 0, errors.Join(err, ctx.Err())
		},
		Postpone: func(until time.Time) bool {
			kill = until
			return true
		},
	}.Await()
}
