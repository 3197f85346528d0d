package execs

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/events"

	"skep/exec/containers/launch"
	"skep/exec/containers/netconf"
	"skep/exec/containers/procs"
	"skep/exec/containers/record"
	"skep/exec/shim"
	"skep/exec/stdio"
	"skep/store/errkind"
)

// Container is a container in which processes are executed.
type Container interface {
	record.Live
	// WhileRunning returns a context that also ends when the container's process does.
	WhileRunning(ctx context.Context) (context.Context, func())
	// AddExec, ExecIDs and RemoveExecs keep the executions that the container shows as its own.
	// RemoveExecs returns those of ids that it had.
	AddExec(id string)
	ExecIDs() []string
	RemoveExecs(ids []string) []string
}

// Executor has the executions of all containers.
type Executor struct {
	Dirs   record.Dirs
	Procs  *procs.Table
	Nets   *netconf.Connector
	Jobs   *launch.Builder
	Shims  *procs.ShimStarter
	Events Publisher
	// Background runs a function in a goroutine, with a context that ends when the node stops.
	Background func(context.Context, func(context.Context)) error
	// IDSuffix returns the last digits of a new ID. It may be nil.
	IDSuffix func() string
	Logger   *slog.Logger

	mu   sync.Mutex
	byID map[string]*execution
}

func (ex *Executor) add(x *execution) {
	ex.mu.Lock()
	defer ex.mu.Unlock()
	if ex.byID == nil {
		ex.byID = map[string]*execution{}
	}
	ex.byID[x.id] = x
}

func (ex *Executor) findExec(id string) (*execution, error) {
	ex.mu.Lock()
	defer ex.mu.Unlock()
	if x := ex.byID[id]; x != nil {
		return x, nil
	}
	return nil, errkind.Errorf(errdefs.ErrNotFound, "No such exec instance: %s", id)
}

// runExec starts the process and, unless detach is set, serves the client until the
// process ends or the client leaves.
func (ex *Executor) runExec(ctx context.Context, x *execution, size [2]uint, s stdio.Streams, detach bool) error {
	if !x.req.AttachStdin {
		s.Stdin = nil
	}
	run := ex.execDir(x)
	want := procs.WantedOutput(s) | shim.WantClose
	proc, err := ex.spawnExec(context.WithoutCancel(ctx), x, run, size, want)
	if err != nil {
		code, text := launch.ExecFailure(err)
		ex.finishExec(x, code)
		return errors.Join(errkind.Errorf(errdefs.ErrInvalidArgument, "%s", text), os.RemoveAll(run))
	}
	x.mu.Lock()
	x.running, x.pid, x.control = true, proc.PID, proc.Conns[0]
	// Without a size this does nothing. If the shim has ended, the next read fails.
	_ = x.control.Resize(x.size[0], x.size[1])
	x.mu.Unlock()
	done := make(chan struct{})
	// The process is supervised also after its client has left.
	err = ex.Background(context.WithoutCancel(ctx), func(ctx context.Context) {
		defer close(done)
		ex.superviseExec(ctx, x, proc, run)
	})
	if err != nil {
		return err
	}
	if detach {
		return proc.Conns[1].Close()
	}
	defer proc.Conns[1].Close()
	err = procs.ShimStream(ctx, proc.Conns[1], s, !x.req.Tty)
	if errors.Is(err, stdio.ErrDetached) {
		ex.Events.Container(x.inst, events.ActionExecDetach, "execID", x.id)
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

func (ex *Executor) execDir(x *execution) string {
	return filepath.Join(ex.Dirs.RunDir(x.inst.Record().ID), "exec", x.id)
}

func (ex *Executor) spawnExec(ctx context.Context, x *execution, run string, size [2]uint, want shim.Want) (*shim.Process, error) {
	ctx, cancel := context.WithTimeout(ctx, procs.ShimStartTimeout)
	defer cancel()
	ctx, stop := x.inst.WhileRunning(ctx)
	defer stop()
	defer ex.Shims.WarmCgroups(ctx)()
	r := x.inst.Record()
	_ = ex.Nets.AddLinks(&r) // a linked container that has stopped gives no variables
	job, err := ex.Jobs.ExecJob(&r, &x.req, run, size)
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
	return ex.Shims.Start(ctx, shim.Plan{
		Name: r.ID[:12], RunDir: run, Job: j,
		Terminal: x.req.Tty, Stdin: x.req.AttachStdin, Wants: []shim.Want{0, want},
	})
}

// superviseExec waits for the end of the process.
func (ex *Executor) superviseExec(ctx context.Context, x *execution, proc *shim.Process, run string) {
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
	code := procs.LostCode
	if exit, err := shim.ReadExit(run); err == nil {
		code = exit.Code
	}
	ex.finishExec(x, code)
	if !x.internal {
		ex.Events.Container(x.inst, events.ActionExecDie, "execID", x.id, "exitCode", strconv.Itoa(code))
	}
	// The shim ends when its clients have read all output.
	_ = ex.Background(ctx, func(ctx context.Context) { // fails only at shutdown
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

func (ex *Executor) finishExec(x *execution, code int) {
	ex.expireExecs(x.inst, x.id)
	x.mu.Lock()
	defer x.mu.Unlock()
	x.running, x.pid, x.code, x.control = false, 0, &code, nil
}

// EndAll removes the executions of a container that has ended. Their shims end by
// themselves.
func (ex *Executor) EndAll(c Container) {
	ex.expireExecs(c, c.ExecIDs()...)
}

// expireExecs removes executions from their container now, and from the executor later.
func (ex *Executor) expireExecs(c Container, ids ...string) {
	for _, id := range c.RemoveExecs(ids) {
		time.AfterFunc(execRetention, func() {
			ex.mu.Lock()
			defer ex.mu.Unlock()
			delete(ex.byID, id)
		})
	}
}
