package containers

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/events"

	"skep/exec/containers/launch"
	"skep/exec/containers/netconf"
	"skep/exec/containers/procs"
	"skep/exec/containers/record"
	"skep/exec/shim"
	"skep/exec/taskerr"
	"skep/store/errkind"
)

// errRemoving cancels a start because the container is being removed.
var errRemoving = errors.New("the container is being removed")

// Start starts a container that is not running, ahead of those of StartInTurn.
func (e *Engine) Start(ctx context.Context, ref string) error {
	return e.startFor(ctx, ref, startedByUser)
}

// StartInTurn starts a container that is not running, after all starts that were
// requested before it, and after those of Start.
func (e *Engine) StartInTurn(ctx context.Context, ref string) error {
	if err := e.awaitSavers(ctx, ref); err != nil {
		return err
	}
	return e.startFor(ctx, ref, startedByNode)
}

func (e *Engine) startFor(ctx context.Context, ref string, l startPriority) error {
	c, err := e.index.find(ref)
	if err != nil {
		return err
	}
	release, err := e.queue.Acquire(ctx, l) // before op, so that a removal need not wait for the queue
	if err != nil {
		return err
	}
	defer release()
	if err := c.lock(ctx); err != nil {
		return err
	}
	defer c.unlock()
	if l == startedByUser {
		if err := mayUserStart(c); err != nil {
			return err
		}
	}
	s := c.Status()
	switch {
	case s.Paused:
		return errkind.Errorf(errdefs.ErrConflict, "cannot start a paused container, try unpause instead")
	case s.Restarting:
		e.cancelRestart(ctx, c)
	case s.Running:
		return errkind.Errorf(errdefs.ErrNotModified, "container %s is already running", c.id)
	}
	c.mu.Lock()
	c.st.Restarts = 0
	c.backoff.Reset()
	c.mu.Unlock()
	// The start goes on if the client disconnects.
	return e.start(context.WithoutCancel(ctx), c)
}

// start runs the container's process. The caller holds op and a place in the queue.
func (e *Engine) start(ctx context.Context, c *instance) error {
	starting, abort := context.WithCancelCause(ctx)
	defer abort(nil)
	if !c.begin(abort) {
		return errkind.Errorf(errdefs.ErrNotFound, "No such container: %s", c.id)
	}
	err := e.openVolumes(starting, c)
	if errors.Is(err, taskerr.ErrTemporary) { // it has not failed: it waits for another task's end
		c.begin(nil)
		return err
	}
	limited, cancel := context.WithTimeout(starting, procs.ShimStartTimeout)
	defer cancel()
	var proc *shim.Process
	log := e.newLogWorker(c)
	if err == nil {
		err = log.Connect(limited, e.isPublished)
	}
	if err == nil {
		proc, err = e.launcher.launch(limited, c)
	}
	c.begin(nil)
	if err != nil {
		log.Disconnect()
		return e.notStarted(context.WithoutCancel(ctx), c, err)
	}
	c.mu.Lock()
	c.proc, c.conn = proc, proc.Conns[0]
	c.over = make(chan struct{})
	c.cancelRestart = nil
	c.mu.Unlock()
	c.signalled.Store(nil)
	e.noteStart(new(c.Record()), c.Status())
	at, _ := e.cfg.Networks.Attachment(c.id)
	s := c.update(func(s *record.Status) {
		s.Overlays = netconf.OverlaysOf(at)
		s.Running, s.Paused, s.Restarting, s.OOMKilled = true, false, false, false
		s.Pid, s.ExitCode, s.Error, s.Stopped = proc.PID, 0, "", false
		s.StartedAt = time.Now().UTC()
		c.resetHealthLocked()
	})
	if err := e.store.SaveState(c.id, &s); err != nil {
		e.cfg.Logger.WarnContext(ctx, "could not record that a container started", "container", c.id[:12], "err", err)
	}
	if e.cfg.Started != nil {
		e.cfg.Started()
	}
	e.nets.UpdateLinkers(ctx, c.id)
	e.events.Volumes(c, events.ActionMount)
	e.events.Container(c, events.ActionStart)
	e.runLogWorker(ctx, c, log)
	return e.runner.background(ctx, func(ctx context.Context) { e.supervise(ctx, c) })
}

// openVolumes enters the volumes of a container that is about to start, and refills them. The refill has no time limit,
// because it depends on the size of the image.
func (e *Engine) openVolumes(ctx context.Context, c *instance) error {
	limited, cancel := context.WithTimeout(ctx, procs.ShimStartTimeout)
	defer cancel()
	err := c.enterVolumes(limited, e.cfg.Volumes)
	if err == nil {
		err = refiller{dirs: e.dirs, images: e.cfg.Images, volumes: e.cfg.Volumes, index: e.index}.refill(ctx, new(c.Record()))
	}
	if err != nil {
		c.leaveVolumes(e.cfg.Volumes)
	}
	return err
}

// notStarted cleans up after a failed start and saves its cause, with the exit code that
// a shell would give. It returns the cause in Docker's words.
func (e *Engine) notStarted(ctx context.Context, c *instance, cause error) error {
	// A creator that was killed may leave processes.
	if err := e.procs.Kill(ctx, c.id); err != nil {
		e.cfg.Logger.ErrorContext(ctx, "could not kill the processes of a failed start", "container", c.id[:12], "err", err)
	}
	e.clean(ctx, c.id)
	text := cause.Error()
	if _, ok := errors.AsType[*shim.CreateError](cause); ok {
		if !strings.HasPrefix(strings.ToLower(text), "unable to find") { // Docker looks up users and groups itself
			text = "failed to create task for container: failed to create shim task: OCI runtime create failed: runc create failed: " + text + ": unknown"
		}
		cause = errkind.Errorf(errdefs.ErrInvalidArgument, "%s", text)
	}
	s := c.update(func(s *record.Status) {
		s.Running, s.Restarting, s.Pid = false, false, 0
		s.ExitCode, s.Error = launch.StartCode(text), text
		s.FinishedAt = time.Now().UTC()
	})
	if err := e.store.SaveState(c.id, &s); err != nil {
		e.cfg.Logger.WarnContext(ctx, "could not record that a container failed to start", "container", c.id[:12], "err", err)
	}
	if c.Record().Host.AutoRemove {
		// The client gets the cause of the failed start. A container that cannot be
		// removed stays in the list.
		if err := e.remove(ctx, c, true); err != nil {
			e.cfg.Logger.WarnContext(ctx, "could not remove a container that failed to start", "container", c.id[:12], "err", err)
		}
	}
	return cause
}
