package remote

import (
	"context"
	"net/http"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"

	"skep/admin/engine/httpapi"
	"skep/store"
	"skep/store/errkind"
	"skep/store/object"
)

// InTask is like [Locator.OnItsNode] for a caller who may enter only the containers of some tasks.
// The other node takes every forwarded request for an admin's, so allow decides here.
//
// A container's labels are its creator's, and a node may report any container as that of its task.
// So the task must be on the node to which the request goes, and the request names the full ID.
func (l *Locator) InTask(pattern string, h httpapi.Handler, allow func(context.Context, *store.Snapshot, *object.Task) error) httpapi.Handler {
	locate, forward := l.pinContainer, l.Nodes.forward
	if httpapi.HasExecID(pattern) {
		locate = l.pinExec
	}
	if httpapi.BecomesStream(pattern) {
		forward = l.Nodes.forwardStream
	}
	return func(w http.ResponseWriter, r *http.Request) error {
		ctx := r.Context()
		s, err := l.Swarm.Replica()
		if err != nil {
			return errkind.Errorf(errdefs.ErrPermissionDenied, "access denied: only a manager can check your right to exec, so connect to one")
		}
		p, id, err := locate(ctx, r.PathValue("id"))
		if err != nil {
			return err
		}
		node := l.Swarm.Info(ctx).NodeID
		if p.node != nil {
			node = p.node.ID
		}
		task := taskOn(s, node, id)
		if task == nil {
			return errkind.Errorf(errdefs.ErrPermissionDenied, "access denied: you may exec only in the containers of services, and %.100s is none", id)
		}
		if err = allow(ctx, s, task); err != nil {
			return err
		}
		r.SetPathValue("id", p.ref)
		if p.node == nil {
			return h(w, r)
		}
		return forward(w, r, p)
	}
}

// taskOn returns the task of a node that has the container with a full ID, or nil.
func taskOn(s *store.Snapshot, node, id string) *object.Task {
	if len(id) != containerIDLength {
		return nil
	}
	for t := range s.TasksOfContainer(id) {
		if c := t.Status.ContainerStatus; t.NodeID == node && c != nil && c.ContainerID == id {
			return t
		}
	}
	return nil
}

// pinContainer returns where a container is, and its ID.
func (l *Locator) pinContainer(ctx context.Context, ref string) (containerLocation, string, error) {
	p, err := l.locateContainer(ctx, ref)
	if err != nil || p.node != nil {
		return p, p.ref, err
	}
	c, err := l.Containers.Inspect(ctx, p.ref, false)
	p.ref = c.ID // a name may be another container's when the handler runs
	return p, c.ID, err
}

// pinExec returns where an exec is, and the ID of its container. Anyone can read the IDs of execs, so
// it refuses one that an admin has made privileged.
func (l *Locator) pinExec(ctx context.Context, name string) (containerLocation, string, error) {
	p, err := l.locateExec(ctx, name)
	if err != nil {
		return p, "", err
	}
	var e container.ExecInspectResponse
	if p.node == nil {
		e, err = l.Containers.InspectExec(ctx, p.ref)
	} else if e, err = Get[container.ExecInspectResponse](ctx, l.Nodes, p.node.ID, "/exec/"+p.ref+"/json", httpapi.MaxJSON); err != nil {
		err = notAvailable(p.node, err)
	}
	if c := e.ProcessConfig; err == nil && c != nil && c.Privileged != nil && *c.Privileged {
		err = errkind.Errorf(errdefs.ErrPermissionDenied, "access denied: a privileged process gives access to the host and is for admin")
	}
	return p, e.ContainerID, err
}
