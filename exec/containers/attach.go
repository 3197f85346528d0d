package containers

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/events"

	"skep/exec/containers/procs"
	"skep/exec/shim"
	"skep/exec/stdio"
	"skep/store/errkind"
)

// waitingClient is a client that waits to be attached to a container that is not started
// yet. It gets all output from the first byte on.
type waitingClient struct {
	want shim.Want
	conn chan *shim.Conn // of size 1; nil means that the container did not start
}

// Attach joins a client to the container's first process. It returns when the
// end of the process is recorded, the client detached, or ctx ended.
func (e *Engine) Attach(ctx context.Context, ref string, s stdio.Streams) error {
	c, err := e.index.find(ref)
	if err != nil {
		return err
	}
	r := c.Record()
	if !r.Config.OpenStdin {
		s.Stdin = nil
	}
	want := procs.WantedOutput(s)
	if s.Stdin != nil && r.Config.StdinOnce {
		want |= shim.WantClose
	}
	st := c.Status()
	if st.Paused {
		return errkind.Errorf(errdefs.ErrConflict, "container %s is paused, unpause the container before attach", ref)
	}
	e.events.Container(c, events.ActionAttach)
	exited := c.nextExit()
	conn, err := c.dial(ctx, e.dirs.RunDir(c.id), want, s.Attached)
	if err != nil || conn == nil {
		return err
	}
	defer conn.Close()
	err = procs.ShimStream(ctx, conn, s, r.Config.StdinOnce && !r.Config.Tty)
	if errors.Is(err, stdio.ErrDetached) {
		e.events.Container(c, events.ActionDetach)
		return nil
	}
	if err == nil {
		// Clients read the exit code next.
		recorded, cancel := context.WithTimeout(ctx, recordTimeout)
		defer cancel()
		_ = c.await(recorded, exited) // the output is whole in any case
	}
	return err
}

// recordTimeout is how long an attach waits for the record of the exit. A node that stops records none.
const recordTimeout = 10 * time.Second

// dial connects to a running container's shim, or waits for the start. It calls attached,
// if not nil, when no output can be missed any more.
func (c *instance) dial(ctx context.Context, runDir string, want shim.Want, attached func()) (*shim.Conn, error) {
	if attached == nil {
		attached = func() {}
	}
	c.mu.Lock()
	if c.st.Running && c.conn != nil {
		c.mu.Unlock()
		conn, err := shim.Dial(runDir)
		if err != nil {
			return nil, fmt.Errorf("attach to container %s: %w", c.id, err)
		}
		if err := conn.Hello(want); err != nil {
			conn.Close()
			return nil, fmt.Errorf("attach to container %s: %w", c.id, err)
		}
		attached()
		return conn, nil
	}
	a := &waitingClient{want: want, conn: make(chan *shim.Conn, 1)}
	if c.removed {
		c.mu.Unlock()
		return nil, nil
	}
	c.waiting[a] = true
	c.mu.Unlock()
	attached()
	select {
	case conn := <-a.conn:
		return conn, nil
	case <-ctx.Done():
		c.mu.Lock()
		delete(c.waiting, a)
		c.mu.Unlock()
		select {
		case conn := <-a.conn: // it came at the same time
			if conn != nil {
				conn.Close()
			}
		default:
		}
		return nil, context.Cause(ctx)
	}
}

// IsAwaited reports whether a client waits for the start of a container.
func (in *inspector) IsAwaited(ref string) bool {
	c, err := in.index.find(ref)
	if err != nil {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.waiting) > 0
}

// maxWaiting is how many clients may wait for a start: a shim takes no more.
const maxWaiting = 12

func (c *instance) takeWaiting() (list []*waitingClient) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for a := range c.waiting {
		if len(list) == maxWaiting {
			break
		}
		list = append(list, a)
		delete(c.waiting, a)
	}
	return list
}

// Resize sets the size of the container's terminal.
func (e *Engine) Resize(_ context.Context, ref string, height, width uint) error {
	c, err := e.index.find(ref)
	if err != nil {
		return err
	}
	c.mu.Lock()
	conn, running := c.conn, c.st.Running
	c.mu.Unlock()
	if !running || conn == nil {
		return errkind.Errorf(errdefs.ErrConflict, "container %s is not running", c.id)
	}
	return conn.Resize(height, width)
}
