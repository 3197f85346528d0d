package containers

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"syscall"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/events"
	"github.com/moby/sys/signal"
	"github.com/opencontainers/runc/libcontainer"
	"golang.org/x/sys/unix"

	"skep/store/errkind"
)

// defaultGrace is the time between the stop signal and the kill, by default.
const defaultGrace = 10 * time.Second

// killGrace is how long the kernel may take to end a killed process.
const killGrace = 30 * time.Second

// Stop sends a container its stop signal, and kills it if it has not ended after timeout.
// An empty sig and a nil timeout mean the container's own.
func (e *Engine) Stop(ctx context.Context, ref, sig string, timeout *time.Duration) error {
	c, err := e.find(ref)
	if err != nil {
		return err
	}
	done := c.killSooner(timeout)
	err = c.lock(ctx)
	done()
	if err != nil {
		return err
	}
	defer c.unlock()
	if !c.status().Running {
		return errkind.Errorf(errdefs.ErrNotModified, "container %s is already stopped", c.id)
	}
	return e.stop(ctx, c, sig, timeout)
}

// stop ends a running container. The caller holds op.
func (e *Engine) stop(ctx context.Context, c *instance, sig string, timeout *time.Duration) error {
	r := c.rec()
	var err error
	s := r.stopSignal()
	if sig != "" {
		s, err = parseSignal(sig)
	}
	if err != nil {
		return err
	}
	c.update(func(s *status) { s.Stopped = true })
	if c.status().Restarting {
		e.cancelRestart(ctx, c)
		return nil
	}
	e.drain(ctx, c)
	if err = e.signal(c, s); err != nil {
		return err
	}
	if err = e.thaw(c); err != nil {
		return err
	}
	grace := r.grace()
	if timeout != nil {
		grace = *timeout
	}
	ended, err := e.waitStop(c, grace)
	if err == nil && !ended {
		if err = e.signal(c, unix.SIGKILL); err != nil {
			return err
		}
		err = e.waitKilled(c)
	}
	if err != nil {
		return fmt.Errorf("cannot stop container %s: %w", c.id, err)
	}
	e.publish(c, events.ActionStop)
	return nil
}

func (r *record) grace() time.Duration {
	switch {
	case r.Extra.StopGrace > 0:
		return r.Extra.StopGrace
	case r.Config.StopTimeout != nil:
		return time.Duration(*r.Config.StopTimeout) * time.Second
	}
	return defaultGrace
}

// never is the time of a kill that does not come.
var never = time.Unix(1<<40, 0)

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

// waitStop waits until the container ends or its grace period does, and reports whether
// the container ended. A negative grace has no end.
func (e *Engine) waitStop(c *instance, grace time.Duration) (ended bool, err error) {
	until := never
	if grace >= 0 {
		until = time.Now().Add(grace)
	}
	return e.waitEnd(c, func() time.Time {
		for _, at := range c.killBy {
			if at.Before(until) {
				until = *at
			}
		}
		return until
	})
}

// waitKilled waits for the end of a container that was killed.
func (e *Engine) waitKilled(c *instance) error {
	wait := func() (bool, error) {
		until := time.Now().Add(killGrace)
		return e.waitEnd(c, func() time.Time { return until })
	}
	ended, err := wait()
	if pids, unknown := e.processes(c.id); err == nil && !ended && unknown == nil && len(pids) == 0 {
		c.mu.Lock()
		if c.conn != nil {
			c.conn.Close() // the shim has missed the end
		}
		c.mu.Unlock()
		ended, err = wait()
	}
	if err == nil && !ended {
		err = fmt.Errorf("it was killed and did not end in %v: %s", killGrace, describe([]int{c.status().Pid}))
	}
	return err
}

// waitEnd waits for the end of the container, and reports whether it came before the time
// that until returns. It calls until with mu held. It fails only if this node stops.
func (e *Engine) waitEnd(c *instance, until func() time.Time) (ended bool, err error) {
	for {
		c.mu.Lock()
		running, changed, left := c.st.Running, c.changed, time.Until(until())
		c.mu.Unlock()
		if !running || left <= 0 {
			return !running, nil
		}
		timer := time.NewTimer(left)
		select {
		case <-changed:
		case <-timer.C:
		case <-e.stopped: // no goroutine waits for the container's end any more
			err = stopping()
		}
		timer.Stop()
		if err != nil {
			return false, err
		}
	}
}

func stopping() error { return errkind.Errorf(errdefs.ErrUnavailable, "this node is shutting down") }

// stopSignal is the signal that asks the container to end. An image may name one that does not exist.
func (r *record) stopSignal() syscall.Signal {
	if s, err := parseSignal(r.Config.StopSignal); err == nil {
		return s
	}
	return unix.SIGTERM
}

func parseSignal(text string) (syscall.Signal, error) {
	s, err := signal.ParseSignal(text)
	if err != nil {
		return 0, invalid("%w", err)
	}
	return s, nil
}

// signal sends a signal to the container's first process.
func (e *Engine) signal(c *instance, s syscall.Signal) error {
	ctr, err := libcontainer.Load(e.stateRoot(), c.id)
	if err == nil {
		err = ctr.Signal(s)
	} else { // the runtime's state is gone or damaged; the process may still run
		err = e.signalProcess(c.id, c.status().Pid, s)
	}
	if errors.Is(err, libcontainer.ErrNotRunning) || errors.Is(err, os.ErrProcessDone) {
		return nil // it has just ended
	}
	if err != nil {
		return fmt.Errorf("signal container %s: %w", c.id, err)
	}
	e.publish(c, events.ActionKill, "signal", strconv.Itoa(int(s)))
	return nil
}

// thaw unpauses a container, so that it can end.
func (e *Engine) thaw(c *instance) error {
	if !c.status().Paused {
		return nil
	}
	ctr, err := libcontainer.Load(e.stateRoot(), c.id)
	if err == nil {
		err = ctr.Resume()
	}
	if err != nil && !errors.Is(err, libcontainer.ErrNotPaused) {
		return fmt.Errorf("unpause container %s: %w", c.id, err)
	}
	c.update(func(s *status) { s.Paused = false })
	return nil
}

// Restart stops a container if it runs, and starts it.
func (e *Engine) Restart(ctx context.Context, ref, sig string, timeout *time.Duration) error {
	c, err := e.find(ref)
	if err != nil {
		return err
	}
	if err = c.lock(ctx); err != nil {
		return err
	}
	defer c.unlock()
	ctx = context.WithoutCancel(ctx)
	// AutoRemove must not remove it between stop and start.
	c.mu.Lock()
	auto := c.record.Host.AutoRemove
	c.record.Host.AutoRemove = false
	c.mu.Unlock()
	if c.status().Running {
		err = e.stop(ctx, c, sig, timeout)
	}
	c.mu.Lock()
	c.record.Host.AutoRemove = auto
	c.mu.Unlock()
	if err != nil {
		return err
	}
	release, err := e.queue.acquire(ctx, byUser)
	if err != nil {
		return err
	}
	defer release()
	if err := e.start(ctx, c); err != nil {
		return err
	}
	e.publish(c, events.ActionRestart)
	return nil
}

// Kill sends a signal, SIGKILL unless another is named.
func (e *Engine) Kill(_ context.Context, ref, sig string) error {
	c, err := e.find(ref)
	if err != nil {
		return err
	}
	s, err := parseSignal(cmp.Or(sig, "SIGKILL"))
	if err != nil {
		return err
	}
	st := c.status()
	if !st.Running || st.Restarting {
		return errkind.Errorf(errdefs.ErrConflict, "cannot kill container: %s: container %s is not running", ref, c.id)
	}
	r := c.rec()
	if s == unix.SIGKILL || s == r.stopSignal() {
		c.update(func(s *status) { s.Stopped = true })
	}
	if err := e.signal(c, s); err != nil {
		return err
	}
	if s != unix.SIGKILL {
		return nil
	}
	if err := e.thaw(c); err != nil {
		return err
	}
	if err := e.waitKilled(c); err != nil {
		return fmt.Errorf("cannot kill container %s: %w", c.id, err)
	}
	return nil
}
