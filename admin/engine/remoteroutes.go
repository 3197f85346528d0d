package engine

import (
	"context"
	"io"
	"net/http"
	"slices"
	"strings"

	"github.com/containerd/errdefs"

	"skep/admin"
	"skep/store/errkind"
)

const inspectPattern = "GET /containers/{id}/json"

// reachableRoutes returns the routes about one container that are forwarded to
// its node. None of them creates, stops or changes a container: only the
// orchestrator does that to tasks.
func (a *API) reachableRoutes(wrap func(pattern string, h handler) handler) []admin.Route {
	read := func(pattern string, h handler) admin.Route { return a.read(pattern, wrap(pattern, h)) }
	enter := func(pattern string, h handler) admin.Route { return a.write(admin.Admin, pattern, wrap(pattern, h)) }
	const wait, stat = "POST /containers/{id}/wait", "HEAD /containers/{id}/archive"
	return []admin.Route{
		read(inspectPattern, a.containerInspect),
		read("GET /containers/{id}/top", a.containerTop),
		read("GET /containers/{id}/stats", a.containerStats),
		a.wait(wait, wrap(wait, a.containerWait)),
		a.forRun(stream(enter("POST /containers/{id}/attach", a.containerAttach)), true),
		a.forRun(enter("POST /containers/{id}/resize", a.containerResize), false),
		enter("POST /containers/{id}/exec", a.execCreate),
		stream(enter("POST /exec/{id}/start", a.execStart)),
		enter("POST /exec/{id}/resize", a.execResize),
		read("GET /exec/{id}/json", a.execInspect),
		// For admins, as in [API.fileRoutes].
		{Pattern: stat, Role: admin.Admin, Handler: a.serve(wrap(stat, withPath(a.archiveStat)))},
		enter("GET /containers/{id}/archive", withPath(a.archiveGet)),
		stream(enter("PUT /containers/{id}/archive", withPath(a.archivePut))),
	}
}

func isExec(pattern string) bool { return strings.Contains(pattern, " /exec/{id}/") }

func becomesStream(pattern string) bool {
	return strings.HasSuffix(pattern, "/attach") || strings.HasSuffix(pattern, "/exec/{id}/start")
}

// entersContainer reports whether a route runs something in a container,
// attaches to it or reaches its files.
func entersContainer(pattern string) bool {
	return becomesStream(pattern) || strings.HasSuffix(pattern, "/exec") || strings.HasSuffix(pattern, "/resize") || strings.HasSuffix(pattern, "/archive")
}

// PeerRoutes returns what managers may request of this node: access to the
// containers of tasks (and no others), the checks of networks, images and volumes, and the routes of
// the operating system. Serve them on a mux of their own that only managers can
// reach.
func (a *API) PeerRoutes() []admin.Route {
	return slices.Concat(a.reachableRoutes(a.forTasks), []admin.Route{a.read(checkPattern, a.localCheck), a.loadRoute(), a.read(trustPattern, a.imageTrust), a.guardedRoute()},
		a.osManagerRoutes(), a.machinePeerRoutes())
}

// FromManager returns the principal of a manager's request to [API.PeerRoutes].
// The names in the headers are only for the audit log: the connection has already
// proved that the peer is a manager.
func FromManager(r *http.Request) admin.Principal {
	return admin.Principal{
		Name:      "manager " + r.Header.Get(managerHeader),
		Transport: "swarm",
		Detail:    r.Header.Get(callerHeader),
		Role:      admin.Admin,
	}
}

// forTasks returns h for the containers of tasks only.
func (a *API) forTasks(pattern string, h handler) handler {
	return func(w http.ResponseWriter, r *http.Request) error {
		if err := a.admit(r, pattern); err != nil {
			// Read the whole request first: the connection is closed after the
			// reply, and unread input would reset it.
			_, _ = io.Copy(io.Discard, io.LimitReader(r.Body, maxBody))
			return err
		}
		if becomesStream(pattern) {
			w = chunked{w}
		}
		return h(w, r)
	}
}

// admit refuses requests that other nodes may not make. It replaces an exec's
// name by its ID on this node.
func (a *API) admit(r *http.Request, pattern string) error {
	ctx, ref := r.Context(), r.PathValue("id")
	if isExec(pattern) {
		p, err := a.locateExec(ctx, ref)
		if err != nil {
			return err
		}
		r.SetPathValue("id", p.ref)
		e, err := a.Containers.InspectExec(ctx, p.ref)
		if err != nil {
			return err
		}
		ref = e.ContainerID
	}
	if err := a.checkTaskContainer(ctx, ref); err != nil {
		return err
	}
	if a.LocalExecOnly && entersContainer(pattern) {
		return errkind.Errorf(errdefs.ErrPermissionDenied, "the node of container %s allows no exec, attach and cp from other nodes (admin.local_exec_only)", ref)
	}
	return nil
}

// checkTaskContainer returns "not found" for a container that does not belong to
// a task.
func (a *API) checkTaskContainer(ctx context.Context, ref string) error {
	c, err := a.Containers.Inspect(ctx, ref, false)
	if err != nil {
		return err
	}
	if c.Config == nil || c.Config.Labels[taskLabel] == "" {
		return errkind.Errorf(errdefs.ErrNotFound, "No such container: %s", ref)
	}
	return nil
}
