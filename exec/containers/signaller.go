package containers

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"syscall"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/events"
	"github.com/opencontainers/runc/libcontainer"

	"skep/exec/containers/execs"
	"skep/exec/containers/procs"
	"skep/exec/containers/record"
	"skep/store/errkind"
)

// signaller signals the first process of a container and waits for its end.
type signaller struct {
	dirs   record.Dirs
	procs  *procs.Table
	events execs.Publisher
	runner *runner
}

// waitKilled waits for the end of a container that was killed.
func (sg *signaller) waitKilled(c *instance) error {
	wait := func() (bool, error) {
		until := time.Now().Add(procs.KillGrace)
		return sg.waitEnd(c, func() time.Time { return until })
	}
	ended, err := wait()
	if pids, listErr := sg.procs.List(c.id); err == nil && !ended && listErr == nil && len(pids) == 0 {
		c.mu.Lock()
		if c.conn != nil {
			c.conn.Close() // the shim has missed the end
		}
		c.mu.Unlock()
		ended, err = wait()
	}
	if err == nil && !ended {
		err = fmt.Errorf("the container did not exit within %v after SIGKILL: %s", procs.KillGrace, procs.Describe([]int{c.Status().Pid}))
	}
	return err
}

// waitEnd waits for the end of the container, and reports whether it came before the time
// that until returns. It calls until with mu held. It fails only if this node stops.
func (sg *signaller) waitEnd(c *instance, until func() time.Time) (ended bool, err error) {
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
		case <-sg.runner.stopped: // no goroutine waits for the container's end any more
			err = stopping()
		}
		timer.Stop()
		if err != nil {
			return false, err
		}
	}
}

// signal sends a signal to the container's first process.
func (sg *signaller) signal(c *instance, s syscall.Signal) error {
	ctr, err := libcontainer.Load(sg.dirs.StateRoot(), c.id)
	if err == nil {
		err = ctr.Signal(s)
	} else { // the runtime's state is gone or damaged; the process may still run
		err = sg.procs.Signal(c.id, c.Status().Pid, s)
	}
	if errors.Is(err, libcontainer.ErrNotRunning) || errors.Is(err, os.ErrProcessDone) {
		return nil // it has just ended
	}
	if err != nil {
		return fmt.Errorf("signal container %s: %w", c.id, err)
	}
	sg.events.Container(c, events.ActionKill, "signal", strconv.Itoa(int(s)))
	return nil
}

// thaw unpauses a container, so that it can end.
func (sg *signaller) thaw(c *instance) error {
	if !c.Status().Paused {
		return nil
	}
	ctr, err := libcontainer.Load(sg.dirs.StateRoot(), c.id)
	if err == nil {
		err = ctr.Resume()
	}
	// The signal may have ended the container already, and its runtime's state is then being removed.
	isStuck := err != nil && !errors.Is(err, libcontainer.ErrNotPaused) && !sg.hasEnded(c, err)
	if isStuck {
		return fmt.Errorf("unpause container %s: %w", c.id, err)
	}
	c.update(func(s *record.Status) { s.Paused = false })
	return nil
}

// unlessEnded returns err, or a conflict if the container's process has just ended.
func (sg *signaller) unlessEnded(c *instance, err error) error {
	if sg.hasEnded(c, err) {
		return errkind.Errorf(errdefs.ErrConflict, "container %s is not running", c.id)
	}
	return err
}

// hasEnded reports whether the container's process is gone, after an operation on it has failed with err.
func (sg *signaller) hasEnded(c *instance, err error) bool {
	return errors.Is(err, libcontainer.ErrNotRunning) || errors.Is(sg.procs.Signal(c.id, c.Status().Pid, 0), os.ErrProcessDone)
}
