package containers

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/events"

	"skep/exec/logconfig"
	"skep/exec/reexec"
	"skep/exec/shim"
	"skep/store/errkind"
)

// startTimeout bounds a start, without the time in the queue.
const startTimeout = 2 * time.Minute

// errRemoving cancels a start because the container is being removed.
var errRemoving = errors.New("the container is being removed")

// Start starts a container that is not running, ahead of those of StartInTurn.
func (e *Engine) Start(ctx context.Context, ref string) error { return e.startFor(ctx, ref, byUser) }

// StartInTurn starts a container that is not running, after all starts that were
// requested before it, and after those of Start.
func (e *Engine) StartInTurn(ctx context.Context, ref string) error {
	return e.startFor(ctx, ref, byNode)
}

func (e *Engine) startFor(ctx context.Context, ref string, l priority) error {
	c, err := e.find(ref)
	if err != nil {
		return err
	}
	release, err := e.queue.acquire(ctx, l) // before op, so that a removal need not wait for the queue
	if err != nil {
		return err
	}
	defer release()
	if err := c.lock(ctx); err != nil {
		return err
	}
	defer c.unlock()
	s := c.status()
	switch {
	case s.Paused:
		return errkind.Errorf(errdefs.ErrConflict, "cannot start a paused container, try unpause instead")
	case s.Restarting:
		e.cancelRestart(ctx, c)
	case s.Running:
		return errkind.Errorf(errdefs.ErrNotModified, "container %s is already running", c.id)
	}
	c.mu.Lock()
	c.st.Restarts, c.delay = 0, 0
	c.mu.Unlock()
	// The start goes on if the client disconnects.
	return e.start(context.WithoutCancel(ctx), c)
}

// start runs the container's process. The caller holds op and a place in the queue.
func (e *Engine) start(ctx context.Context, c *instance) error {
	limited, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	limited, abort := context.WithCancelCause(limited)
	defer abort(nil)
	if !c.begin(abort) {
		return errkind.Errorf(errdefs.ErrNotFound, "No such container: %s", c.id)
	}
	var proc *shim.Process
	log := e.newLogWorker(c)
	err := log.connect(limited)
	if err == nil {
		proc, err = e.launch(limited, c)
	}
	c.begin(nil)
	if err != nil {
		log.disconnect()
		return e.notStarted(context.WithoutCancel(ctx), c, err)
	}
	c.mu.Lock()
	c.proc, c.conn = proc, proc.Conns[0]
	c.over = make(chan struct{})
	c.cancelRestart = nil
	c.mu.Unlock()
	at, _ := e.cfg.Networks.Attachment(c.id)
	s := c.update(func(s *status) {
		s.Overlays = overlaysOf(at)
		s.Running, s.Paused, s.Restarting, s.OOMKilled = true, false, false, false
		s.Pid, s.ExitCode, s.Error, s.Stopped = proc.PID, 0, "", false
		s.StartedAt = time.Now().UTC()
		c.resetHealthLocked()
	})
	if err := e.saveState(c.id, &s); err != nil {
		e.cfg.Logger.WarnContext(ctx, "could not save the start of a container", "container", c.id[:12], "err", err)
	}
	if e.cfg.Started != nil {
		e.cfg.Started()
	}
	e.updateLinkers(ctx, c.id)
	e.publishVolumes(c, events.ActionMount)
	e.publish(c, events.ActionStart)
	e.runLogWorker(ctx, c, log)
	return e.background(ctx, func(ctx context.Context) { e.supervise(ctx, c) })
}

// launch prepares network, names, specification and run directory, and starts the shim.
// Its first connection is the engine's, the others are for the clients that wait to be
// attached.
func (e *Engine) launch(ctx context.Context, c *instance) (*shim.Process, error) {
	defer e.warmCgroups(ctx)()
	r := c.rec()
	if err := e.admit(ctx, r.Config.Image, r.ImageID); err != nil {
		return nil, err
	}
	rootfs, err := e.cfg.Images.Rootfs(ctx, r.ImageID)
	if err != nil {
		return nil, err
	}
	defer rootfs.Release()
	if err = e.addLinks(&r); err != nil {
		return nil, err
	}
	at, err := e.connect(ctx, &r)
	if err != nil {
		return nil, err
	}
	if err = e.writeNames(&r, at); err != nil {
		return nil, fmt.Errorf("write names: %w", err)
	}
	spec, binds, err := e.startSpec(&r, at.Namespace)
	if err != nil {
		return nil, err
	}
	// The runtime refuses a cgroup with processes, such as those of an earlier start.
	if err = e.kill(ctx, c.id); err != nil {
		return nil, fmt.Errorf("end what is left of an earlier run: %w", err)
	}
	run := e.runDir(c.id)
	if err = errors.Join(os.RemoveAll(run), os.MkdirAll(filepath.Join(run, "files"), 0o711), e.saveCgroupParent(&r)); err != nil {
		return nil, fmt.Errorf("make run directory: %w", err)
	}
	j := reexec.Job{
		ID: c.id, RunDir: run, StateRoot: e.stateRoot(),
		Process: spec.Process, User: r.Config.User, Groups: r.Host.GroupAdd,
		Root: &reexec.Root{
			Spec: spec, Lower: append(slices.Clone(rootfs.Lower), e.bottomLayer(c.id)),
			Upper: filepath.Join(e.dir(c.id), "upper"), Work: filepath.Join(e.dir(c.id), "work"),
			Files: r.Extra.Files, FilesDir: filepath.Join(run, "files"), Binds: binds,
		},
	}
	mounted, err := e.prepareVolumes(ctx, &r, j.Root)
	defer mounted()
	if err != nil {
		return nil, err
	}
	spec.Process = nil // it is in the job already
	plan, err := e.plan(&r, &j)
	if err != nil {
		return nil, err
	}
	waiting := c.takeWaiting()
	for _, a := range waiting {
		plan.Wants = append(plan.Wants, a.want)
	}
	proc, err := e.startShim(ctx, plan)
	if err != nil {
		for _, a := range waiting {
			a.conn <- nil
		}
		return nil, markUnfit(err)
	}
	for i, a := range waiting {
		a.conn <- proc.Conns[i+1]
	}
	return proc, nil
}

func (e *Engine) startShim(ctx context.Context, p shim.Plan) (*shim.Process, error) {
	if e.cfg.ExeReady != nil {
		if err := e.cfg.ExeReady(); err != nil {
			return nil, err
		}
	}
	return shim.Start(ctx, p)
}

func (e *Engine) plan(r *record, j *reexec.Job) (shim.Plan, error) {
	data, err := json.Marshal(j)
	if err != nil {
		return shim.Plan{}, fmt.Errorf("write job: %w", err)
	}
	p := shim.Plan{
		Exe: e.cfg.Exe, Name: r.ID[:12], RunDir: j.RunDir, Job: data,
		Terminal: r.Config.Tty, Stdin: r.Config.OpenStdin, Listen: true, Mounts: true, Started: e.moveShim,
		Wants: []shim.Want{0},
	}
	if l := r.logConfig(); l.Driver != logconfig.None {
		p.LogDir, p.MaxSize, p.MaxFiles, p.Hold = e.logDir(r.ID), l.MaxSize, l.MaxFiles, l.Blocking
	}
	return p, nil
}

// notStarted cleans up after a failed start and saves its cause, with the exit code that
// a shell would give. It returns the cause in Docker's words.
func (e *Engine) notStarted(ctx context.Context, c *instance, cause error) error {
	// A creator that was killed may leave processes.
	if err := e.kill(ctx, c.id); err != nil {
		e.cfg.Logger.ErrorContext(ctx, "could not kill the processes of a failed start", "container", c.id[:12], "err", err)
	}
	e.clean(ctx, c.id)
	text := cause.Error()
	if _, ok := errors.AsType[*shim.CreateError](cause); ok {
		if !strings.HasPrefix(strings.ToLower(text), "unable to find") { // Docker looks up users and groups itself
			text = "failed to create task for container: failed to create shim task: OCI runtime create failed: runc create failed: " + text + ": unknown"
		}
		cause = errkind.Errorf(errdefs.ErrInvalidArgument, "%s", text)
	}
	s := c.update(func(s *status) {
		s.Running, s.Restarting, s.Pid = false, false, 0
		s.ExitCode, s.Error = startCode(text), text
		s.FinishedAt = time.Now().UTC()
	})
	if err := e.saveState(c.id, &s); err != nil {
		e.cfg.Logger.WarnContext(ctx, "could not save a failed start", "container", c.id[:12], "err", err)
	}
	if c.rec().Host.AutoRemove {
		// The client gets the cause of the failed start. A container that cannot be
		// removed stays in the list.
		if err := e.remove(ctx, c, true); err != nil {
			e.cfg.Logger.WarnContext(ctx, "could not remove a container that failed to start", "container", c.id[:12], "err", err)
		}
	}
	return cause
}

func startCode(text string) int {
	switch {
	case strings.Contains(text, "executable file not found"), strings.Contains(text, "no such file or directory"),
		strings.Contains(text, "not a directory"):
		return 127
	case strings.Contains(text, "permission denied"), strings.Contains(text, "is a directory"):
		return 126
	}
	return 128
}
