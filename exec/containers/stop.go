package containers

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/events"
	"golang.org/x/sys/unix"

	"skep/exec/containers/netconf"
	"skep/exec/containers/record"
	"skep/exec/containers/saving"
	"skep/store/errkind"
	"skep/store/pace"
)

// Stop sends a container its stop signal, and kills it if it has not ended after timeout.
// An empty sig and a nil timeout mean the container's own. Without any timeout it gets [saving] time.
func (e *Engine) Stop(ctx context.Context, ref, sig string, timeout *time.Duration) error {
	c, err := e.index.find(ref)
	if err != nil {
		return err
	}
	return e.stopInTurn(ctx, c, sig, c.graceFor(timeout))
}

// gracePeriod is the time between a stop signal and the kill. A negative length has no end.
type gracePeriod struct {
	length time.Duration
	// isAsked is set if the caller has named it, and isDefault if nobody has.
	isAsked, isDefault bool
}

func (c *instance) graceFor(timeout *time.Duration) gracePeriod {
	if timeout != nil {
		return gracePeriod{length: *timeout, isAsked: true}
	}
	r := c.Record()
	return gracePeriod{length: r.Grace(), isDefault: !r.HasGrace()}
}

// stopInTurn is stop for a caller that does not hold op.
func (e *Engine) stopInTurn(ctx context.Context, c *instance, sig string, grace gracePeriod) error {
	done := func() {}
	if grace.isAsked {
		done = c.killSooner(&grace.length)
	}
	err := c.lock(ctx)
	done()
	if err != nil {
		return err
	}
	defer c.unlock()
	if !c.Status().Running {
		return errkind.Errorf(errdefs.ErrNotModified, "container %s is already stopped", c.id)
	}
	return e.stop(ctx, c, sig, grace)
}

// stop ends a running container. The caller holds op.
func (e *Engine) stop(ctx context.Context, c *instance, sig string, grace gracePeriod) error {
	r := c.Record()
	var err error
	s := r.StopSignal()
	if sig != "" {
		s, err = record.ParseSignal(sig)
	}
	if err != nil {
		return err
	}
	before := c.Status()
	c.update(func(s *record.Status) { s.Stopped = true })
	c.everStopped.Store(true)
	if c.Status().Restarting {
		e.cancelRestart(ctx, c)
		return nil
	}
	defer c.melt(e.procs)()
	saver := e.saver(&r, before.Pid)
	if grace.length == 0 {
		saver.Data = nil // that is a kill, and leaves no time to see a write
	}
	waiting := saving.Stop{
		Watch: e.watcher(ctx, saver),
		Wait: func(early time.Duration) (bool, error) {
			return e.signals.waitEnd(c, func() time.Time { return c.killTimeLocked().Add(-early) })
		},
	}
	if grace.isDefault && maySave(saver, s, before) {
		waiting.Postpone = c.postponeKill
		c.isSaving.Store(true)
		defer c.isSaving.Store(false)
	}
	e.nets.Drain(ctx, c.id, before.Pid, e.runner.stopped)
	e.preStop(ctx, c, grace.length)
	began := time.Now()
	defer c.beginGrace(grace.length)()
	if err = e.signals.signal(c, s); err != nil {
		return err
	}
	if err = e.signals.thaw(c); err != nil {
		return err
	}
	outcome, err := waiting.Await()
	if outcome == saving.Writing {
		e.noteKillDuringWrite(&r, time.Since(began))
	}
	if err == nil && outcome != saving.Ended {
		if err = e.signals.signal(c, unix.SIGKILL); err != nil {
			return err
		}
		err = e.signals.waitKilled(c)
	}
	if err != nil {
		return fmt.Errorf("cannot stop container %s: %w", c.id, err)
	}
	e.events.Container(c, events.ActionStop)
	return nil
}

// never is the time of a kill that does not come.
var never = time.Unix(1<<40, 0)

// beginGrace begins the grace period of a stop. A negative one has no end. The caller calls done when the stop is over.
func (c *instance) beginGrace(grace time.Duration) (done func()) {
	set := func(end time.Time) {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.graceEnds = end
	}
	if grace < 0 {
		set(never)
	} else {
		set(time.Now().Add(grace))
	}
	return func() { set(time.Time{}) }
}

// killTimeLocked returns when the stop that is under way stops waiting, and zero without one.
func (c *instance) killTimeLocked() time.Time {
	for _, at := range c.killBy {
		if at.Before(c.graceEnds) {
			c.graceEnds = *at // it stays, also if the second stop gives up
		}
	}
	return c.graceEnds
}

// awaitSent keeps the network of a container that has exited on a stop signal, until its sockets have sent their data
// or the grace period ends. A program regards a response as finished once the kernel has taken it, which may be
// megabytes ahead of a slow client.
func (e *Engine) awaitSent(ctx context.Context, c *instance) {
	const poll = 20 * time.Millisecond
	at, hasOwn := e.cfg.Networks.Attachment(c.id)
	if !hasOwn || e.cfg.Within == nil {
		return
	}
	hasTime := func() bool {
		c.mu.Lock()
		defer c.mu.Unlock()
		return time.Now().Before(c.killTimeLocked())
	}
	backoff := pace.Backoff{First: poll, Max: 10 * poll}
	for hasTime() && netconf.HasUnsentData(e.cfg.Within, at.Namespace) {
		if pace.Pause(ctx, backoff.Next()) != nil {
			return
		}
	}
}

// killSooner shortens to grace every stop that has op before the caller: a second stop or a
// removal has to wait for the first, and may have less time. The caller calls done when it has
// op, or gives up.
func (c *instance) killSooner(grace *time.Duration) (done func()) {
	if grace == nil || *grace < 0 {
		return func() {}
	}
	at := new(time.Now().Add(*grace))
	c.mu.Lock()
	defer c.mu.Unlock()
	c.killBy = append(c.killBy, at)
	c.wakeLocked()
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.killBy = slices.DeleteFunc(c.killBy, func(t *time.Time) bool { return t == at })
	}
}

// Restart stops a container if it runs, and starts it. It holds op throughout, so that a task does not
// take the stop for its end: see [Engine.InspectAtRest].
func (e *Engine) Restart(ctx context.Context, ref, sig string, timeout *time.Duration) error {
	c, err := e.index.find(ref)
	if err != nil {
		return err
	}
	if err = c.lock(ctx); err != nil {
		return err
	}
	defer c.unlock()
	if err = mayUserStart(c); err != nil {
		return err
	}
	ctx = context.WithoutCancel(ctx)
	if c.Status().Running {
		c.userRestarts.Store(true)
		err = e.stop(ctx, c, sig, c.graceFor(timeout))
		c.userRestarts.Store(false)
	}
	if err != nil {
		return err
	}
	release, err := e.queue.Acquire(ctx, startedByUser)
	if err != nil {
		return err
	}
	defer release()
	if err := e.start(ctx, c); err != nil {
		return err
	}
	e.events.Container(c, events.ActionRestart)
	return nil
}

// Kill sends a signal, SIGKILL unless another is named.
func (e *Engine) Kill(_ context.Context, ref, sig string) error {
	c, err := e.index.find(ref)
	if err != nil {
		return err
	}
	s, err := record.ParseSignal(cmp.Or(sig, "SIGKILL"))
	if err != nil {
		return err
	}
	st := c.Status()
	if !st.Running || st.Restarting {
		return errkind.Errorf(errdefs.ErrConflict, "cannot kill container: %s: container %s is not running", ref, c.id)
	}
	r := c.Record()
	if s == unix.SIGKILL || s == r.StopSignal() {
		c.update(func(s *record.Status) { s.Stopped = true })
		defer c.melt(e.procs)()
	}
	c.signalled.Store(new(time.Now()))
	if err := e.signals.signal(c, s); err != nil {
		return err
	}
	if s != unix.SIGKILL {
		return nil
	}
	if err := e.signals.thaw(c); err != nil {
		return err
	}
	if err := e.signals.waitKilled(c); err != nil {
		return fmt.Errorf("cannot kill container %s: %w", c.id, err)
	}
	return nil
}

// WasStopped reports whether a container has ever been stopped or restarted, as far as this process knows.
func (e *Engine) WasStopped(ref string) bool {
	c, err := e.index.find(ref)
	return err == nil && (c.everStopped.Load() || c.Status().Stopped)
}
