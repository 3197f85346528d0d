package remote

import (
	"cmp"
	"context"
	"net/http"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin/engine/httpapi"
	"skep/admin/engine/swarmstate"
	"skep/exec/stdio"
	"skep/store"
	"skep/store/errkind"
	"skep/store/object"
)

// Containers describes the containers and execs of this node.
type Containers interface {
	Inspect(ctx context.Context, ref string, size bool) (container.InspectResponse, error)
	InspectExec(ctx context.Context, id string) (container.ExecInspectResponse, error)
}

// Locator finds the node of a container or an exec, and has the request served there.
type Locator struct {
	Swarm      swarmstate.Membership
	Containers Containers
	Nodes      *Client
}

// TaskLabel is the label of containers that run a service's task.
const TaskLabel = "com.docker.swarm.task.id"

// OnItsNode returns a handler that calls h if the container or exec is on this
// node, and else forwards the request to its node. This node has already checked
// the caller's role.
func (l *Locator) OnItsNode(pattern string, h httpapi.Handler) httpapi.Handler {
	locate := l.locateContainer
	switch {
	case httpapi.HasExecID(pattern):
		locate = l.locateExec
	case pattern == InspectPattern:
		return func(w http.ResponseWriter, r *http.Request) error {
			if r.Header.Get(tasksHeader) != "" {
				return l.route(w, r, l.locateContainer, h, l.Nodes.forward)
			}
			return l.route(w, r, l.locateByContainer, h, l.Nodes.forward)
		}
	}
	forward := l.Nodes.forward
	if httpapi.BecomesStream(pattern) {
		forward = l.Nodes.forwardStream
	}
	return func(w http.ResponseWriter, r *http.Request) error { return l.route(w, r, locate, h, forward) }
}

// OnThisNode wraps the handler of a route that is never forwarded, so that it accepts a name such as web.1 for a task of
// this node. For a task of another node, the error says where to run the command. A service's name is not accepted,
// because a command that stops a container must not choose one of several.
func (l *Locator) OnThisNode(h httpapi.Handler) httpapi.Handler {
	return func(w http.ResponseWriter, r *http.Request) error {
		ctx, ref := r.Context(), r.PathValue("id")
		s, err := l.Swarm.Replica()
		if err != nil {
			return h(w, r) // only managers know the tasks
		}
		t, _ := taskByName(s, ref, false) // without a task, h reports that there is no such container
		if t == nil {
			return h(w, r)
		}
		if _, err = l.Containers.Inspect(ctx, ref, false); !errdefs.IsNotFound(err) {
			return h(w, r) // a container has that very name
		}
		if t.NodeID != l.Swarm.Info(ctx).NodeID {
			node := t.NodeID
			if n, ok := s.Nodes.Get(node); ok {
				node = cmp.Or(n.Description.Hostname, node)
			}
			return errkind.Errorf(errdefs.ErrNotFound, "No such container: %s is on node %s, and this command works only there: run it on that node with the name %s",
				ref, node, swarmstate.TaskName(s, t))
		}
		r.SetPathValue("id", t.Status.ContainerStatus.ContainerID)
		return h(w, r)
	}
}

// route calls here or there, depending on where the container is.
func (l *Locator) route(w http.ResponseWriter, r *http.Request, locate func(context.Context, string) (containerLocation, error),
	here httpapi.Handler, there func(http.ResponseWriter, *http.Request, containerLocation) error,
) error {
	if !l.Nodes.CanConnect() {
		return here(w, r)
	}
	p, err := locate(r.Context(), r.PathValue("id"))
	if err != nil {
		return err
	}
	r.SetPathValue("id", p.ref)
	if p.node == nil {
		return here(w, r)
	}
	return there(w, r, p)
}

// HereOrByTask calls here for a container of this node, and there with the task of one on another node.
func (l *Locator) HereOrByTask(w http.ResponseWriter, r *http.Request, here httpapi.Handler,
	there func(http.ResponseWriter, *http.Request, *object.Task) error,
) error {
	return l.route(w, r, l.locateContainer, here, func(w http.ResponseWriter, r *http.Request, p containerLocation) error {
		return there(w, r, p.task)
	})
}

// locateContainer finds a container by its ID or name, or by its task or service. If
// there is none, the location is this node, which then replies 404.
func (l *Locator) locateContainer(ctx context.Context, ref string) (containerLocation, error) {
	return l.findContainer(ctx, ref, true)
}

// locateByContainer accepts neither task IDs nor names of services; see [tasksHeader].
func (l *Locator) locateByContainer(ctx context.Context, ref string) (containerLocation, error) {
	return l.findContainer(ctx, ref, false)
}

// findContainer looks for a container on this node, then among the swarm's tasks.
// Full IDs come before names, and names before prefixes of IDs, which a service called db would match.
func (l *Locator) findContainer(ctx context.Context, ref string, wide bool) (containerLocation, error) {
	here := containerLocation{ref: ref}
	c, inspectErr := l.Containers.Inspect(ctx, ref, false)
	fullID := len(ref) == containerIDLength
	if inspectErr == nil && (c.ID == ref || !fullID && (!strings.HasPrefix(c.ID, ref) || c.Name == "/"+ref)) {
		return here, nil
	}
	s, err := l.Swarm.Replica()
	if err != nil {
		return here, nil //nolint:nilerr // Only managers can look on other nodes.
	}
	t, err := taskByName(s, ref, wide)
	if t == nil && !fullID && !errdefs.IsNotFound(inspectErr) {
		return here, nil
	}
	byName := t != nil
	if t == nil && err == nil {
		t, err = taskOfContainer(s, ref)
	}
	if err != nil || t == nil {
		return here, err
	}
	name := swarmstate.TaskName(s, t)
	if c := t.Status.ContainerStatus; c != nil && c.ContainerID != "" {
		name = c.ContainerID
	}
	if byName && t.Status.State != swarm.TaskStateRunning && t.NodeID == l.Swarm.Info(ctx).NodeID {
		if _, err := l.Containers.Inspect(ctx, name, false); errdefs.IsNotFound(err) {
			return here, errkind.Errorf(errdefs.ErrNotFound, "No such container: %s has no running task, and the container of its last task has been removed; see 'docker service ps'", ref)
		}
	}
	if t.NodeID == "" {
		return here, errkind.Errorf(errdefs.ErrUnavailable, "task %s has not been scheduled", t.ID)
	}
	p, err := l.Nodes.locationOn(ctx, s, t.NodeID, name)
	p.task = t
	return p, err
}

// taskOfContainer returns the task whose container has this name or this prefix
// of its ID, or nil.
func taskOfContainer(s *store.Snapshot, ref string) (found *object.Task, err error) {
	ref = strings.TrimPrefix(ref, "/")
	if t := swarmstate.TaskWithFullName(s, ref); t != nil {
		return t, nil
	}
	for t := range s.TasksOfContainer(ref) {
		if found != nil {
			return nil, httpapi.Invalid("multiple IDs found with provided prefix: %s", ref)
		}
		found = t
	}
	return found, nil
}

// InspectPattern is the route that describes a container.
const InspectPattern = "GET /containers/{id}/json"

// CheckTaskContainer returns "not found" for a container that does not belong to
// a task.
func (l *Locator) CheckTaskContainer(ctx context.Context, ref string) error {
	c, err := l.Containers.Inspect(ctx, ref, false)
	if err != nil {
		return err
	}
	if c.Config == nil || c.Config.Labels[TaskLabel] == "" {
		return errkind.Errorf(errdefs.ErrNotFound, "No such container: %s", ref)
	}
	return nil
}

// TerminalOnItsNode calls here with the ID of an exec of this node. It starts one of another node
// there, and connects it to s.
func (l *Locator) TerminalOnItsNode(r *http.Request, s stdio.Streams, here func(id string) error) error {
	p, err := l.locateExec(r.Context(), r.PathValue("id"))
	if err != nil {
		return err
	}
	if p.node != nil && l.Nodes.CanConnect() {
		return l.Nodes.forwardTerminal(r, p, s)
	}
	return here(p.ref)
}
