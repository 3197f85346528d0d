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

	"skep/exec/shim"
)

// Halt ends all containers as the end of the machine does: each gets its stop signal
// and is killed after its grace period, or after maxGrace if that is positive and
// shorter. Nothing is recorded, so the next run of the node starts those again whose
// restart policy says so, as after a power cut. It must not be called while
// [Engine.Run] runs.
func (e *Engine) Halt(ctx context.Context, maxGrace time.Duration) error {
	running, err := os.ReadDir(e.runDir(""))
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
func HaltSealed(ctx context.Context, c Config) error { return (&Engine{cfg: c}).Halt(ctx, 0) }

// haltOne ends one container, which may have no record.
func (e *Engine) haltOne(ctx context.Context, id string, maxGrace time.Duration) error {
	s, grace := unix.SIGTERM, defaultGrace
	e.mu.Lock()
	c := e.byID[id]
	e.mu.Unlock()
	if c != nil {
		r := c.rec()
		grace = r.grace()
		s = r.stopSignal()
	}
	if maxGrace > 0 && (grace < 0 || grace > maxGrace) {
		grace = maxGrace
	}
	pid, err := shim.ReadPID(e.runDir(id))
	if err == nil {
		err = e.signalProcess(id, pid, s)
	}
	if err == nil {
		e.thawCgroup(id)
		e.awaitEnd(ctx, id, grace)
	}
	return e.kill(ctx, id)
}

// awaitEnd waits until a container has no process, for grace at most. A negative
// grace has no end.
func (e *Engine) awaitEnd(ctx context.Context, id string, grace time.Duration) {
	if grace >= 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, grace)
		defer cancel()
	}
	tick := time.NewTicker(killPoll)
	defer tick.Stop()
	for {
		if pids, err := e.processes(id); err != nil || len(pids) == 0 {
			return
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}
