package hostapi

import (
	"context"
	"net/http"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"

	"skep/admin"
	"skep/admin/engine/hostaccess"
	"skep/admin/engine/httpapi"
	"skep/exec/stdio"
	"skep/store/errkind"
)

func (a *ContainerAPI) execCreate(w http.ResponseWriter, r *http.Request) error {
	req, err := httpapi.Decode[container.ExecCreateRequest](r)
	if err != nil {
		return err
	}
	if len(req.Cmd) == 0 {
		return httpapi.Invalid("No exec command specified")
	}
	if _, err = detachKeys(req.DetachKeys, req.Tty); err != nil {
		return err
	}
	if req.Privileged {
		if err = hostaccess.AllowHost(r.Context(), "a privileged process"); err != nil {
			return err
		}
	}
	if httpapi.Minor(r) < 42 {
		req.ConsoleSize = nil
	}
	id, err := a.Containers.CreateExec(r.Context(), r.PathValue("id"), req)
	if err != nil {
		return err
	}
	id = a.Locator.ExecName(r, r.PathValue("id"), id)
	admin.NameObject(r.Context(), id)
	return httpapi.WriteJSON(w, http.StatusCreated, container.ExecCreateResponse{ID: id})
}

// execStart runs the process on the client's connection. Errors found before it
// starts are the reply's status; later ones are written to the stream.
func (a *ContainerAPI) execStart(w http.ResponseWriter, r *http.Request) error {
	ctx, id := r.Context(), r.PathValue("id")
	req, err := httpapi.Decode[container.ExecStartRequest](r)
	if err != nil {
		return err
	}
	e, err := a.startable(ctx, id)
	if err != nil {
		return err
	}
	var height, width uint
	if req.ConsoleSize != nil && req.Tty && httpapi.Minor(r) >= 42 {
		height, width = req.ConsoleSize[0], req.ConsoleSize[1]
	}
	if req.Detach {
		if err = a.Containers.StartExec(ctx, id, true, height, width, stdio.Streams{}); err != nil {
			return err
		}
		w.WriteHeader(http.StatusOK)
		return nil
	}
	// The client reads frames unless this request says Tty, whatever the process has.
	q := httpapi.AttachOptions{Stdin: e.OpenStdin, Stdout: e.OpenStdout, Stderr: e.OpenStderr, Tty: req.Tty}
	if q.DetachKeys, err = detachKeys(string(e.DetachKeys), e.ProcessConfig != nil && e.ProcessConfig.Tty); err != nil {
		return err
	}
	x, err := httpapi.Hijack(w, r, httpapi.StreamType(r, q.Tty))
	if err != nil {
		return err
	}
	defer x.Close()
	x.Begin()
	s := x.Streams(q)
	httpapi.WriteStreamError(ctx, s, a.Containers.StartExec(ctx, id, false, height, width, s))
	return nil
}

// startable returns the exec, or an error if it cannot be started (any more).
func (a *ContainerAPI) startable(ctx context.Context, id string) (container.ExecInspectResponse, error) {
	e, err := a.Containers.InspectExec(ctx, id)
	switch {
	case err != nil:
		return e, err
	case e.Running:
		return e, errkind.Errorf(errdefs.ErrConflict, "Error: Exec command %s is already running", id)
	case e.ExitCode != nil:
		return e, errkind.Errorf(errdefs.ErrConflict, "Error: Exec command %s has already run", id)
	}
	c, err := a.Containers.Inspect(ctx, e.ContainerID, false)
	switch {
	case err != nil:
		return e, err
	case c.State != nil && c.State.Paused:
		return e, errkind.Errorf(errdefs.ErrConflict, "container %s is paused, unpause the container before exec", c.ID)
	case c.State != nil && !c.State.Running:
		return e, errkind.Errorf(errdefs.ErrConflict, "container %s is not running", c.ID)
	}
	return e, nil
}

func (a *ContainerAPI) execInspect(w http.ResponseWriter, r *http.Request) error {
	e, err := a.Containers.InspectExec(r.Context(), r.PathValue("id"))
	if err != nil {
		return err
	}
	tty := e.ProcessConfig != nil && e.ProcessConfig.Tty
	if e.DetachKeys, err = detachKeys(string(e.DetachKeys), tty); err != nil {
		return err
	}
	e.ID = a.Locator.ExecName(r, e.ContainerID, e.ID)
	return httpapi.WriteJSON(w, http.StatusOK, e)
}

func (a *ContainerAPI) execResize(_ http.ResponseWriter, r *http.Request) error {
	height, width, err := sizeParams(r)
	if err != nil {
		return err
	}
	return a.Containers.ResizeExec(r.Context(), r.PathValue("id"), height, width)
}
