package tasks

import (
	"context"
	"iter"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"skep/exec/logline"
	"skep/store/devicespec"
	"skep/store/errkind"
	"skep/store/labelspec"
	"skep/store/object"
)

// startPoll is the interval of checks whether a container has started whose log is followed.
const startPoll = 50 * time.Millisecond

// Executor makes controllers for the tasks of this node.
type Executor struct {
	Containers  Containers
	Images      Images
	Logs        Logs
	Folders     Folders
	Description func(ctx context.Context) (swarm.NodeDescription, error)
	Logger      *slog.Logger
	// KeptLog reads the log of a task whose container is gone. It may be nil.
	KeptLog func(ctx context.Context, task string, q logline.Query) iter.Seq2[logline.Line, error]
	// DeclaredVolumes returns the VOLUMEs of an image that the node has. If it is nil, no anonymous volume is kept.
	DeclaredVolumes func(ctx context.Context, image string) ([]string, error)
	// CheckDisk returns an error while the source of a mount is on a disk that is absent. It may be nil.
	CheckDisk func(mount.Mount) error
	// Resources are the generic resources of the node file.
	Resources Resources
	// Devices returns the node's CDI devices, which are generic resources too. It may be nil.
	Devices func() devicespec.Inventory
	// Confined reports whether tasks must not act on anything outside this machine. It may be nil.
	Confined func() bool
	// WasStopped reports whether somebody has asked a container to end. It may be nil.
	WasStopped func(name string) bool
	// InspectAtRest describes a container once no restart of it is under way. It may be nil.
	InspectAtRest func(ctx context.Context, name string) (container.InspectResponse, error)
	// PostStart runs the post_start hooks of a container, unless they have run. Only tasks with hooks need it.
	PostStart func(ctx context.Context, name string) error
	// IsAwaited reports whether a client is attached to a container that has not started. Only runs need it.
	IsAwaited func(name string) bool
	// Within runs f on a thread in the network namespace at a path.
	Within func(path string, f func() error) error
	// LeadMesh leads the routing mesh to a socket of the container in that namespace. It may be nil.
	LeadMesh func(ctx context.Context, namespace string, udp bool, socket netip.AddrPort) error
	// Unreached returns a network on which a container gets no answer from any other node, or "". It may be nil.
	Unreached func(ctx context.Context, container string) (network string)

	// choosing is held from the choice of a task's resources until its container exists.
	choosing sync.Mutex

	// waiting has a channel for each controller whose task runs: see [Executor.Recheck].
	waiting sync.Map

	fallbacks fallbacks
	carriers  carriers
}

// Logs reads what a container wrote.
type Logs interface {
	Logs(ctx context.Context, ref string, q logline.Query) iter.Seq2[logline.Line, error]
}

// Describe returns the description of this node for the scheduler.
func (x *Executor) Describe(ctx context.Context) (swarm.NodeDescription, error) {
	return x.Description(ctx)
}

// Controller returns the controller of one task. It does nothing else.
func (x *Executor) Controller(a *object.Assignment) (*Controller, error) {
	if a.Revision == nil || a.Revision.Spec.ContainerSpec == nil {
		return nil, errkind.Errorf(errdefs.ErrInvalidArgument, "task %s has no container spec", a.Task.ID)
	}
	return &Controller{
		a:      a,
		name:   containerName(a),
		x:      x,
		logger: taskLogger(x.Logger, a),
		heard:  hearingOf(a.Task),
	}, nil
}

// taskLogger adds the task's ID, and the labels that its container has in the metrics.
func taskLogger(l *slog.Logger, a *object.Assignment) *slog.Logger {
	l = l.With("task", a.Task.ID, "service", a.Revision.Service.Name, "name", strings.TrimSuffix(containerName(a), "."+a.Task.ID))
	if stack := a.Revision.Service.Labels["com.docker.stack.namespace"]; stack != "" {
		return l.With("stack", stack)
	}
	return l
}

// Retain removes the containers of all tasks that are not in ids. They are left from tasks that were
// removed while this node did not run.
func (x *Executor) Retain(ctx context.Context, ids []string) error {
	list, err := x.Containers.List(ctx, true, false)
	if err != nil {
		return err
	}
	for _, c := range list {
		id := labelspec.TaskOf(c.Labels, c.Names...)
		if id == "" || slices.Contains(ids, id) {
			continue
		}
		x.Logger.InfoContext(ctx, "removing container of a task that is gone", "task", id, "container", c.ID)
		if err := x.Containers.Remove(ctx, c.ID, true, true); err != nil && !errdefs.IsNotFound(err) {
			return err
		}
	}
	return nil
}

// TaskLogs yields the output of the task's container on this node. With q.Follow it waits until the
// container is started.
func (x *Executor) TaskLogs(ctx context.Context, task *object.Task, q logline.Query) iter.Seq2[logline.Line, error] {
	return func(yield func(logline.Line, error) bool) {
		var err error
		id := x.Containers.OfTask(task.ID)
		if id != "" && q.Follow {
			err = x.awaitStart(ctx, id)
		}
		switch {
		case err != nil:
			yield(logline.Line{}, err)
		case id != "":
			x.Logs.Logs(ctx, id, q)(yield)
		case x.KeptLog != nil:
			x.KeptLog(ctx, task.ID, q)(yield)
		}
	}
}

// awaitStart returns when the container has been started, or removed.
func (x *Executor) awaitStart(ctx context.Context, id string) error {
	tick := time.NewTicker(startPoll)
	defer tick.Stop()
	for {
		in, err := x.Containers.Inspect(ctx, id, false)
		if err != nil {
			return err
		}
		if in.State == nil || in.State.Status != container.StateCreated {
			return nil
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// digested reports whether ref names an image by its content: by a digest, or by its ID.
func digested(ref string) bool {
	return strings.Contains(ref, "@sha256:") || strings.HasPrefix(ref, "sha256:")
}
