package containers

import (
	"context"
	"errors"
	"os"
	"time"

	"github.com/opencontainers/runc/libcontainer"

	"skep/exec/containers/record"
	"skep/exec/shim"
)

// load reads the records of all containers, adopts those that run, and removes what
// belongs to no record.
func (e *Engine) load(ctx context.Context) error {
	entries, err := os.ReadDir(e.cfg.Dir)
	if err != nil {
		return err
	}
	lost := record.Damaged{Why: map[string]error{}}
	for _, d := range entries {
		if len(d.Name()) != record.IDLength {
			continue // not ours
		}
		r, err := e.store.Load(d.Name())
		switch {
		case gone(err) && !e.store.HasState(d.Name()): // its creation was not finished
			err = os.RemoveAll(e.dirs.Dir(d.Name()))
		case err != nil:
			lost.Note(e.store, d.Name(), err)
			continue
		default:
			e.add(ctx, &r)
		}
		if err != nil {
			e.cfg.Logger.WarnContext(ctx, "could not remove a leftover of a container", "container", d.Name()[:12], "err", err)
		}
	}
	if err := lost.WrongKey(len(e.index.byID)); err != nil {
		return err
	}
	e.setAside(ctx, &lost)
	var running []string
	e.found = e.index.all()
	for _, c := range e.found {
		if e.adopt(ctx, c) {
			running = append(running, c.id)
		}
	}
	if err := e.cfg.Networks.Retain(ctx, running); err != nil {
		return err
	}
	e.nets.RetainAttachments(running)
	return e.removeStrays(ctx)
}

// add adds a container that an earlier run of the node created.
func (e *Engine) add(ctx context.Context, r *record.Container) {
	for _, m := range r.Mounts {
		if m.Volume == "" {
			continue
		}
		if err := e.cfg.Volumes.Hold(m.Volume, r.ID); err != nil {
			e.cfg.Logger.WarnContext(ctx, "a container's volume is missing", "container", r.ID[:12], "err", err)
		}
	}
	e.index.byID[r.ID], e.index.names[r.Name] = newInstance(*r, e.store.LoadState(ctx, r)), r.ID
}

// adopt connects to a container's shim, if there is one.
func (e *Engine) adopt(ctx context.Context, c *instance) bool {
	run := e.dirs.RunDir(c.id)
	conn, err := shim.Dial(run)
	if err != nil {
		return false // resume finds out how it ended
	}
	pid, err := e.procs.AwaitPID(ctx, c.id)
	if err != nil {
		e.cfg.Logger.WarnContext(ctx, "could not adopt a container", "container", c.id[:12], "err", err)
		conn.Close()
		return false
	}
	c.conn, c.over = conn, make(chan struct{})
	e.skipEarlierKills(c.id)
	c.resumeVisit(e.cfg.Volumes)
	e.procs.Release(c.id, c.st.Paused)
	if c.st.Running && !c.st.Restarting && c.st.Pid == pid { // as nearly always; the runtime's state is slow to read
		c.st.Paused = e.procs.Frozen(c.id)
		return true
	}
	c.st.Running, c.st.Restarting, c.st.Pid = true, false, pid
	if ctr, err := libcontainer.Load(e.dirs.StateRoot(), c.id); err == nil {
		st, err := ctr.Status()
		c.st.Paused = err == nil && st == libcontainer.Paused
		if state, err := ctr.State(); err == nil && c.st.StartedAt.Before(state.Created) {
			c.st.StartedAt = state.Created // the node ended before it saved the start
		}
	}
	return true
}

// resume continues with a container in the state in which an earlier run left it.
func (e *Engine) resume(ctx context.Context, c *instance) {
	c.mu.Lock()
	conn, s := c.conn, c.st
	c.mu.Unlock()
	switch {
	case conn != nil:
		e.supervise(ctx, c)
	case s.Running && !s.Restarting:
		e.ended(ctx, c)
	default:
		e.settle(ctx, c)
	}
}

// settle cleans up after a container that does not run, and restarts it if its policy
// says so.
func (e *Engine) settle(ctx context.Context, c *instance) {
	if cancelRestart := e.cleanStopped(ctx, c); cancelRestart != nil {
		e.restartLater(ctx, c, cancelRestart, 0)
	}
}

// cleanStopped cleans up. It returns nil if the container is not to be restarted, else
// the channel of [instance.restarting].
func (e *Engine) cleanStopped(ctx context.Context, c *instance) (cancelRestart chan struct{}) {
	if c.lock(ctx) != nil {
		return nil
	}
	defer c.unlock()
	s := c.Status()
	if c.isRemoved() || s.Running && !s.Restarting {
		return nil // a client has started or removed it meanwhile
	}
	e.clean(ctx, c.id)
	policy := c.Record().Host.RestartPolicy
	if always := policy.IsAlways() && !s.StartedAt.IsZero(); !s.Restarting && !always {
		return nil
	}
	return c.restarting()
}

// awaitShim waits for the end of a shim whose container has ended. The shim needs its run
// directory until then.
func awaitShim(conn *shim.Conn) {
	const timeout = 5 * time.Second // the shim waits two for grandchildren that keep a pipe open
	late := time.AfterFunc(timeout, func() { _ = conn.Close() })
	defer late.Stop()
	for {
		if _, _, err := conn.Read(); err != nil {
			_ = conn.Close()
			return
		}
	}
}

// removeStrays ends the processes and removes the run directories of containers that
// have no record.
func (e *Engine) removeStrays(ctx context.Context) error {
	for _, dir := range []string{e.dirs.RunDir(""), e.dirs.StateRoot()} {
		entries, err := os.ReadDir(dir)
		if err != nil {
			return err
		}
		for _, d := range entries {
			if e.index.byID[d.Name()] != nil || len(d.Name()) != record.IDLength {
				continue
			}
			conn, dialErr := shim.Dial(e.dirs.RunDir(d.Name()))
			err := e.procs.Kill(ctx, d.Name())
			if dialErr == nil {
				awaitShim(conn)
			}
			e.clean(ctx, d.Name())
			if err = errors.Join(err, os.RemoveAll(e.dirs.RunDir(d.Name()))); err != nil {
				e.cfg.Logger.ErrorContext(ctx, "could not remove an unknown container", "container", d.Name()[:12], "err", err)
			}
		}
	}
	return nil
}
