package remote

import (
	"context"
	"io"
	"net/http"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"

	"skep/admin"
	"skep/admin/engine/httpapi"
	"skep/store/errkind"
)

// poolTransport is the transport of a principal whose request came through the pool.
const poolTransport = "pool"

// ViaPool reports whether a request came through the pool.
func ViaPool(ctx context.Context) bool { return admin.Caller(ctx).Transport == poolTransport }

// PoolRoutes returns what the pool may request of this node: of all its routes, those of
// containers, images, builds and volumes, with their roles and checks. Serve them on a mux of their
// own that only managers can reach, with the principal of [FromPool].
func (g *Gate) PoolRoutes(all []admin.Route) (routes []admin.Route) {
	for _, route := range all {
		if !Pooled(route.Pattern) {
			continue
		}
		if g.LocalExecOnly {
			route.Handler = g.unlessEntering(route.Handler)
		}
		if next := route.Handler; httpapi.BecomesStream(route.Pattern) {
			route.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { next.ServeHTTP(chunked{w}, r) })
		}
		routes = append(routes, route)
	}
	return routes
}

// Pooled reports whether the pool passes a route on to nodes. The manager answers the others.
func Pooled(pattern string) bool {
	_, path, _ := strings.Cut(pattern, " ")
	switch path {
	case "/images/load", "/images/search", "/containers/{id}/attach/ws":
		return false
	case "/build", "/networks/{id}/connect", "/networks/{id}/disconnect":
		return true
	}
	resource, _, _ := strings.Cut(strings.TrimPrefix(path, "/"), "/")
	return slices.Contains([]string{"containers", "exec", "images", "volumes", "commit", "events"}, resource)
}

// FromPool returns the principal of a request to [Gate.PoolRoutes]. It has the role that the
// client has on the manager, or none.
func FromPool(r *http.Request) admin.Principal {
	p := FromManager(r)
	p.Transport = poolTransport
	p.Role, _ = admin.ParseRole(r.Header.Get(roleHeader))
	return p
}

// unlessEntering returns next for the requests that admin.local_exec_only allows.
func (g *Gate) unlessEntering(next http.Handler) http.Handler {
	return g.Router.Serve(func(w http.ResponseWriter, r *http.Request) error {
		what, err := entering(r)
		if err != nil {
			return err
		}
		if what == "" {
			next.ServeHTTP(w, r)
			return nil
		}
		// Unread input would reset the connection.
		_, _ = io.Copy(io.Discard, io.LimitReader(r.Body, httpapi.MaxJSON))
		return errkind.Errorf(errdefs.ErrPermissionDenied, "the container's node does not allow %s through the pool (admin.local_exec_only)", what)
	})
}

// entering names the way in which a request reaches the processes or files of a container. It
// is empty if there is none.
func entering(r *http.Request) (string, error) {
	switch verb := r.Pattern[strings.LastIndexByte(r.Pattern, '/'):]; {
	case entersContainer(r.Pattern):
		return "exec and attach", nil
	case verb == "/archive", verb == "/export", verb == "/commit":
		return "cp, export and commit", nil
	case verb == "/build" && container.NetworkMode(httpapi.Param(r, "networkmode")).IsContainer():
		return "namespaces of other containers", nil
	case r.Pattern != "POST /containers/create":
		return "", nil
	}
	req, _, err := httpapi.Peek[container.CreateRequest](r)
	if h := req.HostConfig; h != nil && (len(h.VolumesFrom) > 0 || h.PidMode.IsContainer() || h.IpcMode.IsContainer() ||
		h.NetworkMode.IsContainer() || h.PidMode.IsHost() || h.Privileged) {
		return "privileged containers, --pid, and namespaces or volumes of other containers", err
	}
	return "", err
}
