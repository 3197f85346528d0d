package containers

import (
	"context"
	"fmt"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/events"
	"github.com/opencontainers/runc/libcontainer"

	"skep/exec/containers/record"
	"skep/store/errkind"
)

// Pause freezes all of a container's processes.
func (e *Engine) Pause(ctx context.Context, ref string) error {
	return e.freeze(ctx, ref, true)
}

// Unpause lets a paused container's processes go on.
func (e *Engine) Unpause(ctx context.Context, ref string) error {
	return e.freeze(ctx, ref, false)
}

func (e *Engine) freeze(ctx context.Context, ref string, on bool) error {
	c, err := e.index.find(ref)
	if err != nil {
		return err
	}
	if err = c.lock(ctx); err != nil {
		return err
	}
	defer c.unlock()
	c.frost.mu.Lock()
	defer c.frost.mu.Unlock()
	s := c.Status()
	switch {
	case on && (!s.Running || s.Restarting):
		return errkind.Errorf(errdefs.ErrConflict, "container %s is not running", c.id)
	case on && s.Paused:
		return errkind.Errorf(errdefs.ErrConflict, "container %s is already paused", c.id)
	case !on && !s.Paused:
		return errkind.Errorf(errdefs.ErrInvalidArgument, "container %s is not paused", c.id)
	}
	ctr, err := libcontainer.Load(e.dirs.StateRoot(), c.id)
	if err != nil {
		return e.signals.unlessEnded(c, fmt.Errorf("pause container %s: %w", c.id, err))
	}
	verb, action := ctr.Pause, events.ActionPause
	if !on {
		verb, action = ctr.Resume, events.ActionUnPause
	}
	if c.frost.over != nil { // it is frozen for a snapshot, whose end looks at the status
		verb = func() error { return nil }
	}
	if err := verb(); err != nil {
		return e.signals.unlessEnded(c, fmt.Errorf("%s container %s: %w", action, c.id, err))
	}
	s = c.update(func(s *record.Status) { s.Paused = on && s.Running && !s.Restarting })
	e.events.Container(c, action)
	return e.store.SaveState(c.id, &s)
}
