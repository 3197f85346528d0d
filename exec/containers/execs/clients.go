package execs

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/events"

	"skep/exec/containers/record"
	"skep/exec/shim"
	"skep/exec/stdio"
	"skep/store/errkind"
)

// execRetention is how long clients can read the exit code of an execution.
const execRetention = 5 * time.Minute

// execution is a process that is executed in a running container. It is forgotten
// execRetention after its end, or after the container's.
type execution struct {
	id   string
	inst Container
	req  container.ExecCreateRequest
	// internal says that this is a health check of the node: it has no events.
	internal bool

	mu      sync.Mutex
	started bool
	running bool
	pid     int
	code    *int
	control *shim.Conn
	// size is the terminal's, if a client set it before there was a terminal.
	size [2]uint
}

// Create prepares a process to be executed in a container, and returns its ID.
func (ex *Executor) Create(c Container, req container.ExecCreateRequest) string {
	x := &execution{id: record.NewID(), inst: c, req: req}
	if ex.IDSuffix != nil {
		suffix := ex.IDSuffix()
		x.id = x.id[len(suffix):] + suffix
	}
	ex.add(x)
	c.AddExec(x.id)
	ex.Events.Container(c, events.Action(string(events.ActionExecCreate)+": "+strings.Join(req.Cmd, " ")), "execID", x.id)
	return x.id
}

// CheckRunning returns a conflict if no process can be executed in the container now.
func CheckRunning(c record.Live) error {
	s := c.Status()
	switch {
	case s.Restarting:
		return errkind.Errorf(errdefs.ErrConflict, "container %s is restarting, wait until the container is running", c.Record().ID)
	case s.Paused:
		return errkind.Errorf(errdefs.ErrConflict, "container %s is paused, unpause the container before exec", c.Record().ID)
	case !s.Running:
		return errkind.Errorf(errdefs.ErrConflict, "container %s is not running", c.Record().ID)
	}
	return nil
}

// Start starts a prepared process. It returns at once if detach is set, else when the
// process has ended or the client has detached.
func (ex *Executor) Start(ctx context.Context, id string, detach bool, height, width uint, s stdio.Streams) error {
	x, err := ex.findExec(id)
	if err != nil {
		return err
	}
	x.mu.Lock()
	again, ended := x.started, x.code != nil
	x.started = true
	x.mu.Unlock()
	switch {
	case ended:
		return errkind.Errorf(errdefs.ErrConflict, "exec command %s has already run", id)
	case again:
		return errkind.Errorf(errdefs.ErrConflict, "exec command %s is already running", id)
	}
	if err := CheckRunning(x.inst); err != nil {
		return err
	}
	if detach {
		s = stdio.Streams{}
	}
	ex.Events.Container(x.inst, events.Action(string(events.ActionExecStart)+": "+strings.Join(x.req.Cmd, " ")), "execID", x.id)
	size := [2]uint{height, width}
	if x.req.ConsoleSize != nil && size == [2]uint{} {
		size = *x.req.ConsoleSize
	}
	return ex.runExec(ctx, x, size, s, detach)
}

// Inspect describes an executed process.
func (ex *Executor) Inspect(id string) (container.ExecInspectResponse, error) {
	x, err := ex.findExec(id)
	if err != nil {
		return container.ExecInspectResponse{}, err
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	return container.ExecInspectResponse{
		ID: x.id, ContainerID: x.inst.Record().ID, Running: x.running, ExitCode: x.code, Pid: x.pid,
		OpenStdin: x.req.AttachStdin, OpenStdout: x.req.AttachStdout, OpenStderr: x.req.AttachStderr,
		DetachKeys: []byte(x.req.DetachKeys), CanRemove: x.code != nil,
		ProcessConfig: &container.ExecProcessConfig{
			Tty: x.req.Tty, Entrypoint: x.req.Cmd[0], Arguments: slices.Clone(x.req.Cmd[1:]),
			Privileged: &x.req.Privileged, User: x.req.User,
		},
	}, nil
}

// Resize sets the size of the process's terminal.
func (ex *Executor) Resize(id string, height, width uint) error {
	x, err := ex.findExec(id)
	if err != nil {
		return err
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	switch {
	case x.control != nil:
		return x.control.Resize(height, width)
	case x.code != nil:
		return errkind.Errorf(errdefs.ErrConflict, "exec process is not running")
	}
	x.size = [2]uint{height, width}
	return nil
}
