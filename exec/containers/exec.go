package containers

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/events"
	"github.com/opencontainers/runtime-spec/specs-go"

	"skep/exec/reexec"
	"skep/exec/runspec"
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
	inst *instance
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

// CreateExec prepares a process to be executed in a container.
func (e *Engine) CreateExec(ctx context.Context, ref string, req container.ExecCreateRequest) (string, error) {
	c, err := e.find(ref)
	if err != nil {
		return "", err
	}
	if len(req.Cmd) == 0 {
		return "", invalid("no exec command specified")
	}
	x := &execution{id: newID(), inst: c, req: req}
	if err := c.checkExec(); err != nil {
		return "", err
	}
	if err := e.checkUser(ctx, c, req.User); err != nil {
		return "", err
	}
	e.mu.Lock()
	e.execs[x.id] = x
	e.mu.Unlock()
	c.mu.Lock()
	c.execs[x.id] = true
	c.mu.Unlock()
	e.publish(c, events.Action(string(events.ActionExecCreate)+": "+strings.Join(req.Cmd, " ")), "execID", x.id)
	return x.id, nil
}

// checkUser rejects a user that a running container does not have. If its files cannot be
// read now, the start of the process finds out.
func (e *Engine) checkUser(ctx context.Context, c *instance, user string) (err error) {
	if user == "" {
		return nil
	}
	if root, failed := e.runningFiles(ctx, c, true); failed == nil {
		defer root.Close()
		_, err = root.LookupOwner(user)
	}
	return err
}

func (c *instance) checkExec() error {
	s := c.status()
	switch {
	case s.Restarting:
		return errkind.Errorf(errdefs.ErrConflict, "container %s is restarting, wait until the container is running", c.id)
	case s.Paused:
		return errkind.Errorf(errdefs.ErrConflict, "container %s is paused, unpause the container before exec", c.id)
	case !s.Running:
		return errkind.Errorf(errdefs.ErrConflict, "container %s is not running", c.id)
	}
	return nil
}

func (e *Engine) findExec(id string) (*execution, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if x := e.execs[id]; x != nil {
		return x, nil
	}
	return nil, errkind.Errorf(errdefs.ErrNotFound, "No such exec instance: %s", id)
}

// StartExec starts a prepared process. It returns at once if detach is set, else when the
// process has ended or the client has detached.
func (e *Engine) StartExec(ctx context.Context, id string, detach bool, height, width uint, s stdio.Streams) error {
	x, err := e.findExec(id)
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
	if err := x.inst.checkExec(); err != nil {
		return err
	}
	if detach {
		s = stdio.Streams{}
	}
	e.publish(x.inst, events.Action(string(events.ActionExecStart)+": "+strings.Join(x.req.Cmd, " ")), "execID", x.id)
	size := [2]uint{height, width}
	if x.req.ConsoleSize != nil && size == [2]uint{} {
		size = *x.req.ConsoleSize
	}
	if err := e.runExec(ctx, x, size, s, detach); err != nil {
		return err
	}
	return nil
}

// runExec starts the process and, unless detach is set, serves the client until the
// process ends or the client leaves.
func (e *Engine) runExec(ctx context.Context, x *execution, size [2]uint, s stdio.Streams, detach bool) error {
	if !x.req.AttachStdin {
		s.Stdin = nil
	}
	run := e.execDir(x)
	want := wantedOutput(s) | shim.WantClose
	proc, err := e.spawnExec(context.WithoutCancel(ctx), x, run, size, want)
	if err != nil {
		code, text := execFailure(err)
		e.finishExec(x, code)
		return errors.Join(errkind.Errorf(errdefs.ErrInvalidArgument, "%s", text), os.RemoveAll(run))
	}
	x.mu.Lock()
	x.running, x.pid, x.control = true, proc.PID, proc.Conns[0]
	// Without a size this does nothing. If the shim has ended, the next read fails.
	_ = x.control.Resize(x.size[0], x.size[1])
	x.mu.Unlock()
	done := make(chan struct{})
	// The process is supervised also after its client has left.
	err = e.background(context.WithoutCancel(ctx), func(ctx context.Context) {
		defer close(done)
		e.superviseExec(ctx, x, proc, run)
	})
	if err != nil {
		return err
	}
	if detach {
		return proc.Conns[1].Close()
	}
	defer proc.Conns[1].Close()
	err = stream(ctx, proc.Conns[1], s, !x.req.Tty)
	if errors.Is(err, stdio.ErrDetached) {
		e.publish(x.inst, events.ActionExecDetach, "execID", x.id)
		return nil
	}
	if err != nil {
		return err
	}
	select {
	case <-done: // the exit code is known now
	case <-ctx.Done():
	}
	return nil
}

func (e *Engine) execDir(x *execution) string {
	return filepath.Join(e.runDir(x.inst.id), "exec", x.id)
}

func (e *Engine) spawnExec(ctx context.Context, x *execution, run string, size [2]uint, want shim.Want) (*shim.Process, error) {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	ctx, stop := x.inst.whileRunning(ctx)
	defer stop()
	defer e.warmCgroups(ctx)()
	job, err := e.execJob(x, run, size)
	if err != nil {
		return nil, err
	}
	j, err := json.Marshal(job)
	if err != nil {
		return nil, fmt.Errorf("write job: %w", err)
	}
	if err := os.MkdirAll(run, 0o700); err != nil {
		return nil, fmt.Errorf("make run directory: %w", err)
	}
	return e.startShim(ctx, shim.Plan{
		Exe: e.cfg.Exe, Name: x.inst.id[:12], RunDir: run, Job: j,
		Terminal: x.req.Tty, Stdin: x.req.AttachStdin, Wants: []shim.Want{0, want}, Started: e.moveShim,
	})
}

// execJob makes the job for a process with the capabilities, limits, groups and
// environment of the container's first one.
func (e *Engine) execJob(x *execution, run string, size [2]uint) (reexec.Job, error) {
	r := x.inst.rec()
	_ = e.addLinks(&r) // a linked container that has stopped gives no variables
	spec, _, err := runspec.Generate(e.input(&r, ""))
	if err != nil {
		return reexec.Job{}, err
	}
	p := spec.Process
	p.Terminal, p.Args, p.ConsoleSize = x.req.Tty, x.req.Cmd, nil
	p.Env = runspec.ExecEnvironment(runspec.Environment(&r.Config, runspec.Hostname(r.ID, &r.Config)), x.req.Tty, x.req.Env)
	if x.req.WorkingDir != "" {
		p.Cwd = x.req.WorkingDir
	}
	if x.req.Tty && size != [2]uint{} {
		p.ConsoleSize = &specs.Box{Height: size[0], Width: size[1]}
	}
	if x.req.Privileged {
		all := e.machine.Capabilities
		p.Capabilities = &specs.LinuxCapabilities{Bounding: all, Permitted: all, Effective: all}
	}
	return reexec.Job{
		ID: r.ID, RunDir: run, StateRoot: e.stateRoot(), Process: p,
		User: cmp.Or(x.req.User, r.Config.User), Groups: r.Host.GroupAdd,
	}, nil
}

// execFailure returns the exit code that a shell would give, and Docker's error text.
func execFailure(err error) (code int, text string) {
	text = err.Error()
	if _, ok := errors.AsType[*shim.CreateError](err); ok {
		text = "OCI runtime exec failed: exec failed: " + text + ": unknown"
	}
	switch code = startCode(text); code {
	case 126, 127:
		return code, text
	}
	return 126, text
}

// superviseExec waits for the end of the process.
func (e *Engine) superviseExec(ctx context.Context, x *execution, proc *shim.Process, run string) {
	conn := proc.Conns[0]
	stop := context.AfterFunc(ctx, func() { conn.Close() })
	defer stop()
	kind, _, err := conn.Read()
	for err == nil && kind != shim.Ended {
		kind, _, err = conn.Read()
	}
	if ctx.Err() != nil {
		return
	}
	code := lostCode
	if exit, lost := shim.ReadExit(run); lost == nil {
		code = exit.Code
	}
	e.finishExec(x, code)
	if !x.internal {
		e.publish(x.inst, events.ActionExecDie, "execID", x.id, "exitCode", strconv.Itoa(code))
	}
	// The shim ends when its clients have read all output.
	_ = e.background(ctx, func(ctx context.Context) { // fails only at shutdown
		for err == nil {
			_, _, err = conn.Read()
		}
		if ctx.Err() == nil {
			conn.Close()
			_ = os.RemoveAll(run) // else it is removed with the container
			proc.Reap()
		}
	})
}

func (e *Engine) finishExec(x *execution, code int) {
	e.expireExecs(x.inst, x.id)
	x.mu.Lock()
	defer x.mu.Unlock()
	x.running, x.pid, x.code, x.control = false, 0, &code, nil
}

// endExecs removes the executions of a container that has ended. Their shims end by
// themselves.
func (e *Engine) endExecs(c *instance) {
	c.mu.Lock()
	ids := slices.Collect(maps.Keys(c.execs))
	c.mu.Unlock()
	e.expireExecs(c, ids...)
}

// expireExecs removes executions from their container now, and from the engine later.
func (e *Engine) expireExecs(c *instance, ids ...string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, id := range ids {
		if !c.execs[id] {
			continue
		}
		delete(c.execs, id)
		time.AfterFunc(execRetention, func() {
			e.mu.Lock()
			defer e.mu.Unlock()
			delete(e.execs, id)
		})
	}
}

// InspectExec describes an executed process.
func (e *Engine) InspectExec(_ context.Context, id string) (container.ExecInspectResponse, error) {
	x, err := e.findExec(id)
	if err != nil {
		return container.ExecInspectResponse{}, err
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	return container.ExecInspectResponse{
		ID: x.id, ContainerID: x.inst.id, Running: x.running, ExitCode: x.code, Pid: x.pid,
		OpenStdin: x.req.AttachStdin, OpenStdout: x.req.AttachStdout, OpenStderr: x.req.AttachStderr,
		DetachKeys: []byte(x.req.DetachKeys), CanRemove: x.code != nil,
		ProcessConfig: &container.ExecProcessConfig{
			Tty: x.req.Tty, Entrypoint: x.req.Cmd[0], Arguments: slices.Clone(x.req.Cmd[1:]),
			Privileged: &x.req.Privileged, User: x.req.User,
		},
	}, nil
}

// ResizeExec sets the size of the process's terminal.
func (e *Engine) ResizeExec(_ context.Context, id string, height, width uint) error {
	x, err := e.findExec(id)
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
