package containers

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/events"
	"github.com/opencontainers/runc/libcontainer"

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
	c, err := e.find(ref)
	if err != nil {
		return err
	}
	if err = c.lock(ctx); err != nil {
		return err
	}
	defer c.unlock()
	s := c.status()
	switch {
	case on && (!s.Running || s.Restarting):
		return errkind.Errorf(errdefs.ErrConflict, "container %s is not running", c.id)
	case on && s.Paused:
		return errkind.Errorf(errdefs.ErrConflict, "container %s is already paused", c.id)
	case !on && !s.Paused:
		return errkind.Errorf(errdefs.ErrInvalidArgument, "container %s is not paused", c.id)
	}
	ctr, err := libcontainer.Load(e.stateRoot(), c.id)
	if err != nil {
		return e.unlessEnded(c, fmt.Errorf("pause container %s: %w", c.id, err))
	}
	verb, action := ctr.Pause, events.ActionPause
	if !on {
		verb, action = ctr.Resume, events.ActionUnPause
	}
	if err := verb(); err != nil {
		return e.unlessEnded(c, fmt.Errorf("%s container %s: %w", action, c.id, err))
	}
	s = c.update(func(s *status) { s.Paused = on && s.Running && !s.Restarting })
	e.publish(c, action)
	return e.saveState(c.id, &s)
}

// unlessEnded returns err, or a conflict if the container's process has just ended.
func (e *Engine) unlessEnded(c *instance, err error) error {
	if errors.Is(err, libcontainer.ErrNotRunning) || errors.Is(e.signalProcess(c.id, c.status().Pid, 0), os.ErrProcessDone) {
		return errkind.Errorf(errdefs.ErrConflict, "container %s is not running", c.id)
	}
	return err
}
