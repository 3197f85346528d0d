package containers

import (
	"context"
	"errors"
	"io/fs"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/events"

	"skep/exec/containers/procs"
	"skep/exec/containers/record"
	"skep/exec/containers/stats"
	"skep/exec/shim"
	"skep/exec/taskerr"
)

// supervise waits for the end of a running container, records it, and then follows the
// restart policy. When ctx ends it returns; the container goes on.
func (e *Engine) supervise(ctx context.Context, c *instance) {
	c.mu.Lock()
	conn, proc, over := c.conn, c.proc, c.over
	c.mu.Unlock()
	stop := context.AfterFunc(ctx, func() { conn.Close() })
	defer stop()
	defer e.beginWatch()()

	health, stopHealth := context.WithCancel(ctx)
	healthDone := make(chan struct{})
	go func() { // ends with stopHealth, awaited below
		defer close(healthDone)
		if r := c.Record(); r.RunsBuildStep() { // it has no health check
			e.stopStepAtFirstKill(health, c)
		} else {
			e.checkHealth(health, c)
		}
	}()

	kind, _, err := conn.Read()
	for err == nil && kind != shim.Ended {
		kind, _, err = conn.Read()
	}
	close(over)
	stopHealth()
	<-healthDone
	if ctx.Err() != nil {
		return
	}
	e.ended(ctx, c)
	// A slow client may keep the shim a little longer.
	for err == nil {
		_, _, err = conn.Read()
	}
	conn.Close()
	if proc != nil && ctx.Err() == nil {
		proc.Reap()
	}
}

// ended records the end of a container's process.
func (e *Engine) ended(ctx context.Context, c *instance) {
	exit, err := shim.ReadExit(e.dirs.RunDir(c.id))
	text := ""
	if err != nil {
		// The shim was killed. The container has neither a log nor a parent any more.
		text = "exit status lost: the container's shim is gone"
		exit = shim.Exit{Code: procs.LostCode, Time: time.Now().UTC()}
	} else if shim.Fenced(e.dirs.RunDir(c.id)) {
		text = fencedText
	}
	// A process of an exec may be in the cgroup, and not yet in the PID namespace.
	if err := e.procs.Kill(ctx, c.id); err != nil {
		e.cfg.Logger.ErrorContext(ctx, "could not kill a container", "container", c.id[:12], "err", err)
	}
	oom := e.procs.OOMKilled(c.id)
	hasNewKills := oom && e.noteLastKills(c)
	if e.cfg.Exited != nil {
		e.cfg.Exited(stats.Final(c.usageTarget(e.procs.Cgroup(c.id))))
	}
	e.releaseRun(ctx, c)
	// Invariant: all other methods see the container run until its end is saved and its
	// events are published.
	c.mu.Lock()
	again, wait := c.restartsLocked(exit)
	next := c.st
	witnessed := c.conn != nil // else it has ended while the node was away, perhaps with the machine
	c.mu.Unlock()
	next.Running, next.Restarting, next.Paused = again, again, false
	next.Pid, next.ExitCode, next.FinishedAt = 0, exit.Code, exit.Time
	next.OOMKilled, next.Error = oom, text
	if again {
		next.Restarts++
	}
	if witnessed && text == "" {
		e.noteExit(c, next)
	}
	if err := e.store.SaveState(c.id, &next); err != nil {
		e.cfg.Logger.WarnContext(ctx, "could not record that a container exited", "container", c.id[:12], "err", err)
	}
	c.ending.Lock()
	if hasNewKills {
		e.events.Container(c, events.ActionOOM)
	}
	// It is read before the user's restart is woken, which clears it.
	userRestarts := c.userRestarts.Load()
	e.events.Die(c, next, again || userRestarts)
	c.mu.Lock()
	// A user may have stopped it meanwhile: then it is not restarted.
	if next.Stopped = c.st.Stopped; next.Stopped {
		again, next.Running, next.Restarting = false, false, false
	}
	cancelRestart := make(chan struct{})
	c.st, c.cancelRestart, c.conn, c.proc = next, cancelRestart, nil, nil
	c.exitCount++
	c.exited = next.Response()
	c.wakeLocked()
	c.mu.Unlock()
	c.ending.Unlock()
	switch {
	case again:
		if err := e.runner.background(ctx, func(ctx context.Context) { e.restartLater(ctx, c, cancelRestart, wait) }); err != nil {
			return
		}
	case c.Record().Host.AutoRemove && !userRestarts:
		// In a goroutine: a stop may hold op while it waits for this end.
		_ = e.runner.background(ctx, func(ctx context.Context) { e.autoRemove(ctx, c) }) // fails only at shutdown
	}
}

// releaseRun completes the log of a container whose processes have ended, and frees what that run had.
func (e *Engine) releaseRun(ctx context.Context, c *instance) {
	e.mergeLogs(ctx, c)
	e.awaitSent(ctx, c)
	e.clean(ctx, c.id)
	e.forgetKills(c.id)
	e.execs.EndAll(c)
}

func (e *Engine) autoRemove(ctx context.Context, c *instance) {
	if c.lock(ctx) != nil {
		return
	}
	defer c.unlock()
	if err := e.remove(ctx, c, true); err != nil {
		e.cfg.Logger.ErrorContext(ctx, "could not remove a container that exited", "container", c.id[:12], "err", err)
	}
}

// restartsLocked returns whether the policy restarts the container, and the delay
// before that: it doubles while the container ends soon after each start.
func (c *instance) restartsLocked(exit shim.Exit) (bool, time.Duration) {
	if c.st.Stopped || !wantsRestart(c.record.Host.RestartPolicy, c.st.Restarts, exit.Code) {
		return false, 0
	}
	if exit.Time.Sub(c.st.StartedAt) > 10*time.Second {
		c.backoff.Reset()
	}
	return true, c.backoff.Next()
}

func wantsRestart(p container.RestartPolicy, restarts, code int) bool {
	switch {
	case p.IsAlways(), p.IsUnlessStopped():
		return true
	case p.IsOnFailure():
		return code != 0 && (p.MaximumRetryCount == 0 || restarts < p.MaximumRetryCount)
	}
	return false
}

func (e *Engine) restartLater(ctx context.Context, c *instance, cancelRestart chan struct{}, wait time.Duration) {
	timer := time.NewTimer(wait)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-cancelRestart:
		return
	case <-ctx.Done():
		return
	}
	release, err := e.queue.Acquire(ctx, startedByNode)
	if err != nil {
		return
	}
	defer release()
	if c.lock(ctx) != nil {
		return
	}
	defer c.unlock()
	if !c.Status().Restarting {
		return // stopped or started meanwhile
	}
	if err := e.start(ctx, c); err != nil && ctx.Err() == nil {
		e.cfg.Logger.WarnContext(ctx, "could not restart a container", "container", c.id[:12], "err", err)
		e.retry(ctx, c, err)
	}
}

// retryPause is the time between restarts that fail because no manager answers.
const retryPause = 5 * time.Second

// retry schedules a failed restart again if the cause may pass, such as no manager
// that attaches the container to its network while the machine starts. The caller holds
// op.
func (e *Engine) retry(ctx context.Context, c *instance, cause error) {
	if !mayPass(cause) {
		return
	}
	cancelRestart := c.restarting()
	// The failed start was saved as final, so the node's next process would not try again.
	if err := e.store.SaveState(c.id, new(c.Status())); err != nil {
		e.cfg.Logger.WarnContext(ctx, "could not record that a container waits for its restart", "container", c.id[:12], "err", err)
	}
	_ = e.runner.background(ctx, func(ctx context.Context) { e.restartLater(ctx, c, cancelRestart, retryPause) }) // fails only at shutdown
}

// mayPass reports whether a start that failed may succeed later. One that took too long does,
// when the machine is less busy than at its own start. So does one that lacks a file of the host: after a boot,
// a USB device or the socket of a GPU's driver may appear later than the node.
func mayPass(err error) bool {
	return errdefs.IsUnavailable(err) || errdefs.IsResourceExhausted(err) || errors.Is(err, fs.ErrNotExist) ||
		errors.Is(err, taskerr.ErrTemporary) || errors.Is(err, context.DeadlineExceeded)
}

// restarting sets the state of a stopped container to restarting. The channel that it
// returns is closed when the restart is cancelled.
func (c *instance) restarting() chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.st.Running, c.st.Restarting = true, true
	c.cancelRestart = make(chan struct{})
	return c.cancelRestart
}

// cancelRestart cancels a restart that is due.
func (e *Engine) cancelRestart(ctx context.Context, c *instance) {
	c.mu.Lock()
	if c.cancelRestart != nil {
		close(c.cancelRestart)
		c.cancelRestart = nil
	}
	c.mu.Unlock()
	s := c.update(func(s *record.Status) {
		if s.Restarting {
			s.Running, s.Restarting = false, false
		}
	})
	if err := e.store.SaveState(c.id, &s); err != nil {
		e.cfg.Logger.WarnContext(ctx, "could not record that a restart was cancelled", "container", c.id[:12], "err", err)
	}
}

// clean removes the cgroups, the runtime's state and the network of a container that has
// ended or did not start. It may be called again.
func (e *Engine) clean(ctx context.Context, id string) {
	err := e.procs.Destroy(id)
	if c := e.index.get(id); c != nil {
		c.melt(e.procs)()
		c.leaveVolumes(e.cfg.Volumes)
	}
	if _, own := e.cfg.Networks.Attachment(id); own {
		err = errors.Join(err, e.cfg.Networks.Disconnect(context.WithoutCancel(ctx), id))
	}
	e.nets.ReleaseAttachments(id)
	if err != nil {
		e.cfg.Logger.WarnContext(ctx, "could not clean up after a container", "container", id[:12], "err", err)
	}
}

func (c *instance) isRemoved() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.removed
}
