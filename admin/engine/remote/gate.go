package remote

import (
	"io"
	"net/http"
	"strings"

	"github.com/containerd/errdefs"

	"skep/admin"
	"skep/admin/engine/httpapi"
	"skep/store/errkind"
)

// Gate limits what managers may request of this node.
type Gate struct {
	Router  *httpapi.Router
	Locator *Locator
	// LocalExecOnly refuses access to the processes and files of containers.
	LocalExecOnly bool
}

// entersContainer reports whether a route runs something in a container,
// attaches to it or reaches its files.
func entersContainer(pattern string) bool {
	return httpapi.BecomesStream(pattern) || strings.HasSuffix(pattern, "/exec") || strings.HasSuffix(pattern, "/resize") || strings.HasSuffix(pattern, "/archive")
}

// swarmTransport is the transport of a principal whose request a manager has forwarded.
const swarmTransport = "swarm"

// FromManager returns the principal of a manager's request to this node.
// The names in the headers are only for the audit log: the connection has already
// proved that the peer is a manager.
func FromManager(r *http.Request) admin.Principal {
	return admin.Principal{
		Name:      "manager " + r.Header.Get(managerHeader),
		Transport: swarmTransport,
		Detail:    r.Header.Get(callerHeader),
		Role:      admin.Admin,
	}
}

// ForTasks returns h for the containers of tasks only.
func (g *Gate) ForTasks(pattern string, h httpapi.Handler) httpapi.Handler {
	return func(w http.ResponseWriter, r *http.Request) error {
		if err := g.admit(r, pattern); err != nil {
			// Read the whole request first: the connection is closed after the
			// reply, and unread input would reset it.
			_, _ = io.Copy(io.Discard, io.LimitReader(r.Body, httpapi.MaxJSON))
			return err
		}
		if httpapi.BecomesStream(pattern) {
			w = chunked{w}
		}
		return h(w, r)
	}
}

// admit refuses requests that other nodes may not make. It replaces an exec's
// name by its ID on this node.
func (g *Gate) admit(r *http.Request, pattern string) error {
	ctx, ref := r.Context(), r.PathValue("id")
	if httpapi.HasExecID(pattern) {
		p, err := g.Locator.locateExec(ctx, ref)
		if err != nil {
			return err
		}
		r.SetPathValue("id", p.ref)
		e, err := g.Locator.Containers.InspectExec(ctx, p.ref)
		if err != nil {
			return err
		}
		ref = e.ContainerID
	}
	if err := g.Locator.CheckTaskContainer(ctx, ref); err != nil {
		return err
	}
	if g.LocalExecOnly && entersContainer(pattern) {
		return errkind.Errorf(errdefs.ErrPermissionDenied, "the node of container %s does not allow exec, attach or cp from other nodes (admin.local_exec_only)", ref)
	}
	return nil
}
