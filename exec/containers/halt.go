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
	"skep/exec/runspec"
	"skep/exec/shim"
)

// Halt ends all containers as the end of the machine does: each gets its stop signal
// and is killed after its grace period, or after maxGrace if that is positive and
// shorter. Nothing is recorded, so the next run of the node starts those again whose
// restart policy says so, as after a power cut. It must not be called while
// [Engine.Run] runs.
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
// locked. Their stop signals are not known, so all containers get SIGTERM. It uses
// only RunDir and CgroupParent of c.
func HaltSealed(ctx context.Context, c Config) error {
	return newEngine(c, runspec.Machine{}).Halt(ctx, 0)
}

// haltOne ends one container, which may have no record.
func (e *Engine) haltOne(ctx context.Context, id string, maxGrace time.Duration) error {
	s, grace := unix.SIGTERM, record.DefaultGrace
	if c := e.index.get(id); c != nil {
		r := c.Record()
		grace = r.Grace()
		s = r.StopSignal()
	}
	if maxGrace > 0 && (grace < 0 || grace > maxGrace) {
		grace = maxGrace
	}
	pid, err := shim.ReadPID(e.dirs.RunDir(id))
	if err == nil {
		err = e.procs.Signal(id, pid, s)
	}
	if err == nil {
		e.procs.Thaw(id)
		e.procs.AwaitEnd(ctx, id, grace)
	}
	return e.procs.Kill(ctx, id)
}
