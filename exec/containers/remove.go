package containers

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/events"
	"golang.org/x/sys/unix"

	"skep/exec/containers/netconf"
	"skep/exec/containers/record"
	"skep/store/errkind"
)

// Remove deletes a container. With force, a running one is killed first. With volumes,
// its anonymous volumes are removed, too.
func (e *Engine) Remove(ctx context.Context, ref string, force, volumes bool) error {
	c, err := e.index.find(ref)
	if err != nil {
		return err
	}
	if force {
		defer c.killSooner(new(time.Duration(0)))()
		c.abortStart()
	}
	if err := c.lock(ctx); err != nil {
		return err
	}
	defer c.unlock()
	if c.isRemoved() {
		return errkind.Errorf(errdefs.ErrNotFound, "No such container: %s", ref)
	}
	s := c.Status()
	if s.Running && !force {
		switch {
		case s.Paused:
			return errkind.Errorf(errdefs.ErrConflict, "cannot remove container %q: container is paused and must be unpaused first", ref)
		case s.Restarting:
			return errkind.Errorf(errdefs.ErrConflict, "cannot remove container %q: container is restarting: stop the container before removing or force remove", ref)
		}
		return errkind.Errorf(errdefs.ErrConflict, "cannot remove container %q: container is running: stop the container before removing or force remove", ref)
	}
	ctx = context.WithoutCancel(ctx)
	if s.Running {
		if err := e.end(ctx, c); err != nil {
			return err
		}
	}
	return e.remove(ctx, c, volumes)
}

// RemoveKeeping is [Engine.Remove] with force and volumes, but leaves the volumes at the paths for which keep is true.
func (e *Engine) RemoveKeeping(ctx context.Context, ref string, keep func(target string) bool) error {
	c, err := e.index.find(ref)
	if err != nil {
		return err
	}
	others := slices.DeleteFunc(slices.Clone(c.Record().Mounts), func(m record.Mount) bool { return keep(m.Point.Destination) })
	if err = e.Remove(ctx, c.id, true, false); err == nil {
		e.removeAnonymous(ctx, c.id, others)
	}
	return err
}

// removeAnonymous deletes the anonymous volumes among the mounts of a removed container, unless another one has them.
func (e *Engine) removeAnonymous(ctx context.Context, id string, mounts []record.Mount) {
	for _, m := range mounts {
		if !m.Anonymous {
			continue
		}
		if err := e.cfg.Volumes.RemoveAnonymous(m.Volume); err != nil && !errdefs.IsConflict(err) {
			e.cfg.Logger.WarnContext(ctx, "could not remove an anonymous volume", "container", id[:12], "err", err)
		}
	}
}

// abortStart cancels a start that is under way.
func (c *instance) abortStart() {
	c.mu.Lock()
	abort := c.abort
	c.mu.Unlock()
	if abort != nil {
		abort(errRemoving)
	}
}

// end kills a container before its removal.
func (e *Engine) end(ctx context.Context, c *instance) error {
	c.update(func(s *record.Status) { s.Stopped = true })
	if c.Status().Restarting {
		e.cancelRestart(ctx, c)
		return nil
	}
	defer c.melt(e.procs)()
	if err := e.signals.signal(c, unix.SIGKILL); err != nil {
		return err
	}
	if err := e.signals.thaw(c); err != nil {
		return err
	}
	if err := e.signals.waitKilled(c); err != nil {
		return fmt.Errorf("cannot remove container %s: %w", c.id, err)
	}
	return nil
}

// remove deletes a container that does not run. The caller holds op.
func (e *Engine) remove(ctx context.Context, c *instance, volumes bool) error {
	if c.isRemoved() || c.Status().Running {
		return nil
	}
	r := c.Record()
	e.logs.Flush(ctx, c.logWorker.Load())
	c.handLogOver(ctx, &e.cfg, e.dirs.LogDir(c.id))
	// The record is removed first: a directory without one is a leftover, which the next
	// start of the node removes.
	if err := e.store.Remove(c.id); err != nil {
		return fmt.Errorf("remove container: %w", err)
	}
	if err := errors.Join(os.RemoveAll(e.dirs.RunDir(c.id)), e.forget(&r)); err != nil {
		return fmt.Errorf("remove container: %w", err)
	}
	if volumes {
		e.removeAnonymous(ctx, c.id, r.Mounts)
	}
	c.mu.Lock()
	// A wait for the removal must not return the error of an earlier start.
	c.removed, c.st.Error = true, ""
	for a := range c.waiting {
		a.conn <- nil
		delete(c.waiting, a)
	}
	c.wakeLocked()
	c.mu.Unlock()
	e.forgetFailures(c.id)
	e.events.Container(c, events.ActionDestroy)
	return nil
}

// Rename gives a container another name.
func (e *Engine) Rename(ctx context.Context, ref, name string) error {
	c, err := e.index.find(ref)
	if err != nil {
		return err
	}
	if err := c.lock(ctx); err != nil {
		return err
	}
	defer c.unlock()
	if len(name) > 0 && name[0] == '/' {
		name = name[1:]
	}
	if name == "" {
		return invalid("Neither old nor new names may be empty")
	}
	if err := netconf.CheckName(name); err != nil {
		return err
	}
	r := c.Record()
	if err := refuseForTask(&r, "and cannot be renamed because the task finds its container by name"); err != nil {
		return err
	}
	if r.Name == name {
		return invalid("Renaming a container with the same name as its current name")
	}
	if _, err := e.index.reserveName(name, c.id); err != nil {
		return fmt.Errorf("Error when allocating new name: %w", err) //nolint:staticcheck // Docker's text
	}
	old := r.Name
	r.Name = name
	if err := e.store.SaveRecord(&r); err != nil {
		e.index.release(name)
		return err
	}
	c.mu.Lock()
	c.record.Name = name
	c.mu.Unlock()
	e.index.release(old)
	e.nets.RenameEndpoints(ctx, &r)
	e.events.Container(c, events.ActionRename, "oldName", "/"+old)
	return nil
}
