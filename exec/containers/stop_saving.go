package containers

import (
	"context"
	"slices"
	"syscall"
	"time"

	"github.com/moby/moby/api/types/mount"
	"github.com/opencontainers/runc/libcontainer"
	"golang.org/x/sys/unix"

	"skep/exec/containers/crashes"
	"skep/exec/containers/record"
	"skep/exec/containers/saving"
	"skep/store/pace"
)

// This file connects package saving to the stops of containers.

// saver returns the first process of a container, with the mounts at which it can write data.
func (e *Engine) saver(r *record.Container, pid int) saving.Process {
	p := saving.Process{Pid: pid, IsInit: r.Host.Init != nil && *r.Host.Init, All: func() ([]int, error) { return e.procs.List(r.ID) }}
	for _, m := range r.Mounts {
		if isData(m) {
			p.Data = append(p.Data, m.Point.Destination)
		}
	}
	return p
}

func isData(m record.Mount) bool {
	return m.Point.RW && (m.Point.Type == mount.TypeVolume || m.Point.Type == mount.TypeBind)
}

// sealedSaver is saver for a container whose record cannot be opened. The runtime's state has its mounts.
func (e *Engine) sealedSaver(id string, pid int) saving.Process {
	p := saving.Process{Pid: pid, All: func() ([]int, error) { return e.procs.List(id) }}
	ctr, err := libcontainer.Load(e.dirs.StateRoot(), id)
	if err != nil {
		return p
	}
	for _, m := range ctr.Config().Mounts {
		if m.IsBind() && m.Flags&unix.MS_RDONLY == 0 {
			p.Data = append(p.Data, m.Destination)
		}
	}
	return p
}

// maySave reports whether a process has data, and would act on a stop signal. before is the status before this stop.
func maySave(p saving.Process, s syscall.Signal, before record.Status) bool {
	// If an earlier run of the node has sent the signal, the program may have removed its handler since.
	return len(p.Data) > 0 && (before.Stopped || p.Handles(s))
}

// awaitSavers returns once no container is saving to data that the container ref would write to. The swarm orders only
// the tasks of one slot, and not those of a service that was removed and created again, or renamed.
func (e *Engine) awaitSavers(ctx context.Context, ref string) error {
	const poll = 20 * time.Millisecond
	c, err := e.index.find(ref)
	if err != nil {
		return err
	}
	own := c.dataSources()
	savesThere := func(other *instance) bool {
		return other.isSaving.Load() && slices.ContainsFunc(other.dataSources(), func(source string) bool { return slices.Contains(own, source) })
	}
	for len(own) > 0 && slices.ContainsFunc(e.index.all(), savesThere) {
		if err = pace.Pause(ctx, poll); err != nil {
			return err
		}
	}
	return nil
}

// dataSources returns the names of the volumes, and the node's paths, to which a container can write.
func (c *instance) dataSources() (sources []string) {
	for _, m := range c.Record().Mounts {
		if isData(m) {
			sources = append(sources, m.Requested().Source)
		}
	}
	return sources
}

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
