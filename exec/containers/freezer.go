package containers

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/containerd/errdefs"

	"skep/exec/containers/procs"
	"skep/exec/volumes"
	"skep/store/errkind"
)

// frost is the state of a container's freezes for snapshots. They are no part of its status.
type frost struct {
	// mu is held while the cgroup's freezer is changed, by a pause too.
	mu sync.Mutex
	// holds counts the freezes in effect. A stop ends them all.
	holds int
	// over is closed when the last of them ends; nil without one.
	over chan struct{}
	// since is when the present freeze began, and total the length of those before it.
	since time.Time
	total time.Duration
	// stopping counts the stops and kills that are under way.
	stopping int
}

// Freeze stops all processes that have a volume mounted, and keeps others from starting with it,
// until thaw is called. thaw fails if something may have written meanwhile.
func (e *Engine) Freeze(ctx context.Context, volume string) (thaw func() error, err error) {
	visits, release, err := e.cfg.Volumes.HoldStill(volume)
	if err != nil {
		return nil, err
	}
	var thaws []func() error
	thaw = sync.OnceValue(func() (err error) {
		defer release()
		for _, f := range thaws {
			err = errors.Join(err, f())
		}
		return err
	})
	running, err := awaitStarts(ctx, e.index, volume, visits)
	for i := 0; err == nil && i < len(running); i++ {
		var one func() error
		if one, err = running[i].awaitFrozen(ctx, e.procs); err == nil {
			thaws = append(thaws, one)
		}
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("freeze the containers of volume %s: %w", volume, err), thaw())
	}
	return thaw, nil
}

// awaitStarts returns the containers of visits that run, once those that are starting do.
func awaitStarts(ctx context.Context, ix *index, volume string, visits []*volumes.Visit) (running []*instance, err error) {
	for _, v := range visits {
		c := ix.get(v.Container)
		if !v.Runs && v.Writes[volume] {
			return nil, errkind.Errorf(errdefs.ErrConflict, "cannot take a snapshot of the volume while files of container %.12s are being copied", v.Container)
		}
		if !v.Runs || c == nil {
			continue
		}
		if err = c.await(ctx, func() bool { return c.visit.Load() != v || c.st.Running && !c.st.Restarting }); err != nil {
			return nil, err
		}
		if c.visit.Load() == v {
			running = append(running, c)
		}
	}
	return running, nil
}

// awaitFrozen repeats holdFrozen until the processes halt, or ctx ends. A stop gets its turn between two tries.
func (c *instance) awaitFrozen(ctx context.Context, table *procs.Table) (thaw func() error, err error) {
	for {
		thaw, err = c.holdFrozen(ctx, table)
		if !errors.Is(err, procs.ErrRestless) || ctx.Err() != nil {
			return thaw, err
		}
	}
}

// holdFrozen freezes a container until thaw is called.
func (c *instance) holdFrozen(ctx context.Context, table *procs.Table) (thaw func() error, err error) {
	f := &c.frost
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.stopping > 0 {
		return nil, errkind.Errorf(errdefs.ErrConflict, "container %.12s is stopping", c.id)
	}
	if f.over == nil {
		began := time.Now()
		if err = table.Hold(ctx, c.id, c.Status().Paused); err != nil {
			table.Release(c.id, c.Status().Paused)
			return nil, err
		}
		f.over, f.holds, f.since = make(chan struct{}), 0, began
	}
	over := f.over
	f.holds++
	return func() error {
		f.mu.Lock()
		defer f.mu.Unlock()
		if f.over != over {
			return errkind.Errorf(errdefs.ErrConflict, "container %.12s was stopped during the snapshot", c.id)
		}
		if !table.Holds(c.id) {
			c.meltLocked(table)
			return errkind.Errorf(errdefs.ErrConflict, "container %.12s was unfrozen during the snapshot, because the node stopped responding", c.id)
		}
		if f.holds--; f.holds == 0 {
			c.meltLocked(table)
		}
		return nil
	}, nil
}

// meltLocked ends all freezes for snapshots. A user's pause stays.
func (c *instance) meltLocked(table *procs.Table) {
	if f := &c.frost; f.over != nil {
		table.Release(c.id, c.Status().Paused)
		close(f.over)
		f.over = nil
		f.total += time.Since(f.since)
	}
}

// melt ends all freezes for snapshots, and refuses new ones until done is called.
func (c *instance) melt(table *procs.Table) (done func()) {
	f := &c.frost
	f.mu.Lock()
	defer f.mu.Unlock()
	c.meltLocked(table)
	f.stopping++
	return func() {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.stopping--
	}
}

// awaitThaw waits for the end of the freezes in effect, and returns the length of all so far.
func (f *frost) awaitThaw(ctx context.Context) time.Duration {
	f.mu.Lock()
	over := f.over
	f.mu.Unlock()
	if over != nil {
		select {
		case <-over:
		case <-ctx.Done():
		}
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.total
}
