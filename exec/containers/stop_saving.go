package containers

import (
	"context"
	"syscall"
	"time"

	"github.com/moby/moby/api/types/mount"

	"skep/exec/containers/crashes"
	"skep/exec/containers/record"
	"skep/exec/containers/saving"
)

// This file connects package saving to the stops of containers.

// saver returns the first process of a container, with the mounts at which it can write data.
func (e *Engine) saver(r *record.Container, pid int) saving.Process {
	p := saving.Process{Pid: pid, IsInit: r.Host.Init != nil && *r.Host.Init, All: func() ([]int, error) { return e.procs.List(r.ID) }}
	for _, m := range r.Mounts {
		if m.Point.RW && (m.Point.Type == mount.TypeVolume || m.Point.Type == mount.TypeBind) {
			p.Data = append(p.Data, m.Point.Destination)
		}
	}
	return p
}

// maySave reports whether a process has data, and would act on a stop signal.
func maySave(p saving.Process, s syscall.Signal) bool { return len(p.Data) > 0 && p.Handles(s) }

// watcher returns [saving.Stop.Watch] for a process.
func (e *Engine) watcher(ctx context.Context, p saving.Process) func() func() bool {
	idle := func() bool { return false }
	return func() func() bool {
		if len(p.Data) == 0 {
			return idle
		}
		end, err := p.Watch()
		if err != nil {
			e.cfg.Logger.WarnContext(ctx, "cannot see whether a container is still saving its data", "err", err)
			return idle
		}
		return end
	}
}

// postponeKill is [saving.Stop.Postpone] for the stop that is under way.
func (c *instance) postponeKill(until time.Time) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.graceEnds = until
	return c.killTimeLocked().After(time.Now())
}

// noteKillDuringWrite records that a task is killed while it writes to its data. A user who stops a standalone
// container sees its exit code.
func (fs failures) noteKillDuringWrite(r *record.Container, after time.Duration) {
	if !r.IsTask() {
		return
	}
	f := failureOf(r, time.Now())
	f.Subject = crashes.Subject{Service: f.Service} // a new spec does not mend the data
	f.DuringWrite = true
	f.Cause = after.Round(time.Second).String()
	fs.unsaved.Add(f)
}

// KilledDuringWrites returns the services of which a task was recently killed while it wrote to its data. Cause is the
// time from the stop signal to the kill.
func (fs failures) KilledDuringWrites() []crashes.Series { return fs.unsaved.Problems(time.Now()) }
