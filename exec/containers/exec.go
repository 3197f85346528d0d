package containers

import (
	"context"
	"maps"
	"slices"

	"github.com/moby/moby/api/types/container"

	"skep/exec/containers/execs"
	"skep/exec/containers/procs"
	"skep/exec/stdio"
)

// execAccess runs further processes in containers, for docker exec.
type execAccess struct {
	index *index
	procs *procs.Table
	execs *execs.Executor
	files *fileAccess
}

// CreateExec prepares a process to be executed in a container.
func (ea *execAccess) CreateExec(ctx context.Context, ref string, req container.ExecCreateRequest) (string, error) {
	c, err := ea.index.find(ref)
	if err != nil {
		return "", err
	}
	if len(req.Cmd) == 0 {
		return "", invalid("no exec command specified")
	}
	c.frost.awaitThaw(ctx)
	if err := execs.CheckRunning(c); err != nil {
		return "", err
	}
	if err := ea.files.checkUser(ctx, c, req.User); err != nil {
		return "", err
	}
	return ea.execs.Create(c, req), nil
}

// StartExec starts a prepared process. It returns at once if detach is set, else when the
// process has ended or the client has detached.
func (ea *execAccess) StartExec(ctx context.Context, id string, detach bool, height, width uint, s stdio.Streams) error {
	return ea.execs.Start(ctx, id, detach, height, width, s)
}

// InspectExec describes an executed process.
func (ea *execAccess) InspectExec(_ context.Context, id string) (container.ExecInspectResponse, error) {
	return ea.execs.Inspect(id)
}

// KillExec kills an executed process and all that it has started, unless they have left its session.
func (ea *execAccess) KillExec(id string) error {
	x, err := ea.execs.Inspect(id)
	if err != nil || !x.Running {
		return err
	}
	return ea.procs.KillSession(x.ContainerID, x.Pid)
}

// Processes returns the IDs that the processes of a container have on the node.
func (ea *execAccess) Processes(id string) ([]int, error) { return ea.procs.List(id) }

// ResizeExec sets the size of the process's terminal.
func (ea *execAccess) ResizeExec(_ context.Context, id string, height, width uint) error {
	return ea.execs.Resize(id, height, width)
}

// AddExec implements [execs.Container].
func (c *instance) AddExec(id string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.execs[id] = true
}

// ExecIDs implements [execs.Container].
func (c *instance) ExecIDs() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Collect(maps.Keys(c.execs))
}

// RemoveExecs implements [execs.Container].
func (c *instance) RemoveExecs(ids []string) (had []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, id := range ids {
		if c.execs[id] {
			delete(c.execs, id)
			had = append(had, id)
		}
	}
	return had
}
