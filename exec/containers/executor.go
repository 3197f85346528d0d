package containers

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/events"

	"skep/exec/containers/jobs"
	"skep/exec/containers/netconf"
	"skep/exec/containers/procs"
	"skep/exec/containers/record"
	"skep/exec/shim"
	"skep/exec/stdio"
	"skep/store/errkind"
)

// executor runs further processes in containers: those of clients, and health checks.
type executor struct {
	dirs   record.Dirs
	procs  *procs.Table
	nets   *netconf.Connector
	jobs   *jobs.Builder
	shims  *shimStarter
	events publisher
	runner *runner
	logger *slog.Logger

	mu   sync.Mutex
	byID map[string]*execution
}

func (ex *executor) add(x *execution) {
	ex.mu.Lock()
	defer ex.mu.Unlock()
	ex.byID[x.id] = x
}

func (ex *executor) findExec(id string) (*execution, error) {
	ex.mu.Lock()
	defer ex.mu.Unlock()
	if x := ex.byID[id]; x != nil {
		return x, nil
	}
	return nil, errkind.Errorf(errdefs.ErrNotFound, "No such exec instance: %s", id)
}

// runExec starts the process and, unless detach is set, serves the client until the
// process ends or the client leaves.
func (ex *executor) runExec(ctx context.Context, x *execution, size [2]uint, s stdio.Streams, detach bool) error {
	if !x.req.AttachStdin {
		s.Stdin = nil
	}
	run := ex.execDir(x)
	want := wantedOutput(s) | shim.WantClose
	proc, err := ex.spawnExec(context.WithoutCancel(ctx), x, run, size, want)
	if err != nil {
		code, text := jobs.ExecFailure(err)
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
	err = ex.runner.background(context.WithoutCancel(ctx), func(ctx context.Context) {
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
	err = stream(ctx, proc.Conns[1], s, !x.req.Tty)
	if errors.Is(err, stdio.ErrDetached) {
		ex.events.publish(x.inst, events.ActionExecDetach, "execID", x.id)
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

func (ex *executor) execDir(x *execution) string {
	return filepath.Join(ex.dirs.RunDir(x.inst.id), "exec", x.id)
}

func (ex *executor) spawnExec(ctx context.Context, x *execution, run string, size [2]uint, want shim.Want) (*shim.Process, error) {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	ctx, stop := x.inst.whileRunning(ctx)
	defer stop()
	defer ex.shims.warmCgroups(ctx)()
	r := x.inst.Record()
	_ = ex.nets.AddLinks(&r) // a linked container that has stopped gives no variables
	job, err := ex.jobs.ExecJob(&r, &x.req, run, size)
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
	return ex.shims.startShim(ctx, shim.Plan{
		Name: x.inst.id[:12], RunDir: run, Job: j,
		Terminal: x.req.Tty, Stdin: x.req.AttachStdin, Wants: []shim.Want{0, want},
	})
}

// superviseExec waits for the end of the process.
func (ex *executor) superviseExec(ctx context.Context, x *execution, proc *shim.Process, run string) {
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
	ex.finishExec(x, code)
	if !x.internal {
		ex.events.publish(x.inst, events.ActionExecDie, "execID", x.id, "exitCode", strconv.Itoa(code))
	}
	// The shim ends when its clients have read all output.
	_ = ex.runner.background(ctx, func(ctx context.Context) { // fails only at shutdown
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

func (ex *executor) finishExec(x *execution, code int) {
	ex.expireExecs(x.inst, x.id)
	x.mu.Lock()
	defer x.mu.Unlock()
	x.running, x.pid, x.code, x.control = false, 0, &code, nil
}

// endExecs removes the executions of a container that has ended. Their shims end by
// themselves.
func (ex *executor) endExecs(c *instance) {
	c.mu.Lock()
	ids := slices.Collect(maps.Keys(c.execs))
	c.mu.Unlock()
	ex.expireExecs(c, ids...)
}

// expireExecs removes executions from their container now, and from the engine later.
func (ex *executor) expireExecs(c *instance, ids ...string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, id := range ids {
		if !c.execs[id] {
			continue
		}
		delete(c.execs, id)
		time.AfterFunc(execRetention, func() {
			ex.mu.Lock()
			defer ex.mu.Unlock()
			delete(ex.byID, id)
		})
	}
}
