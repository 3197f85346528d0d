package hostapi

import (
	"net/http"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/term"

	"skep/admin/engine/httpapi"
	"skep/exec/logline"
	"skep/exec/stdio"
	"skep/store/errkind"
)

// containerAttach connects the client to the container's streams. It waits for a
// container that was created and not started yet: "docker run" attaches first, and
// starts the container when it has the reply.
func (a *ContainerAPI) containerAttach(w http.ResponseWriter, r *http.Request) error {
	ctx := r.Context()
	c, q, err := a.attachRequest(r)
	if err != nil {
		return err
	}
	x, err := httpapi.Hijack(w, r, httpapi.StreamType(r, q.Tty))
	if err != nil {
		return err
	}
	defer x.Close()
	s := x.Streams(q)
	if replays(r, &c) {
		x.Begin()
		a.replay(r, c, s)
	}
	if !httpapi.Flag(r, "stream") {
		x.Begin()
		return nil
	}
	s.Attached = x.Begin
	switch err := a.Containers.Attach(ctx, c.ID, s); {
	case x.HasBegun():
		httpapi.WriteStreamError(ctx, s, err)
	case err != nil:
		x.Refuse(err)
	default:
		x.Begin()
	}
	return nil
}

// attachRequest returns the container and the streams that a client wants to attach to.
func (a *ContainerAPI) attachRequest(r *http.Request) (c container.InspectResponse, q httpapi.AttachOptions, err error) {
	c, err = a.Containers.Inspect(r.Context(), r.PathValue("id"), false)
	if err != nil {
		return c, q, err
	}
	tty := c.Config != nil && c.Config.Tty
	keys, err := detachKeys(httpapi.Param(r, "detachKeys"), tty)
	if err != nil {
		return c, q, err
	}
	if c.State != nil {
		switch {
		case c.State.Paused:
			return c, q, errkind.Errorf(errdefs.ErrConflict, "container %s is paused, unpause the container before attach", r.PathValue("id"))
		case c.State.Restarting:
			return c, q, errkind.Errorf(errdefs.ErrConflict, "container %s is restarting, wait until the container is running", r.PathValue("id"))
		}
	}
	q = httpapi.AttachOptions{
		Stdin: httpapi.Flag(r, "stdin"), Stdout: httpapi.Flag(r, "stdout"), Stderr: httpapi.Flag(r, "stderr"),
		Tty: tty, DetachKeys: keys,
	}
	return c, q, nil
}

// replays reports whether the log is sent first. A container that has never run has none, and
// its client must not get the reply before it is attached.
func replays(r *http.Request, c *container.InspectResponse) bool {
	return httpapi.Flag(r, "logs") && (c.State == nil || c.State.Status != container.StateCreated)
}

// replay writes the container's existing log to the streams.
func (a *ContainerAPI) replay(r *http.Request, c container.InspectResponse, s stdio.Streams) {
	q := logline.Query{Stdout: s.Stdout != nil, Stderr: s.Stderr != nil, Tail: -1}
	for line, err := range a.Containers.Logs(r.Context(), c.ID, q) {
		if err != nil {
			httpapi.WriteStreamError(r.Context(), s, err)
			return
		}
		to := s.Stdout
		if line.Stderr {
			to = s.Stderr
		}
		if to == nil {
			continue
		}
		if _, err := to.Write(line.Text); err != nil {
			return
		}
	}
}

// detachKeys decodes keys as "ctrl-p,ctrl-q", which is also the default for a
// terminal.
func detachKeys(keys string, tty bool) ([]byte, error) {
	if keys == "" {
		if tty {
			return []byte{'p' & 0x1f, 'q' & 0x1f}, nil
		}
		return nil, nil
	}
	seq, err := term.ToBytes(keys)
	if err != nil {
		return nil, httpapi.Invalid("Invalid detach keys (%s) provided: %v", keys, err)
	}
	return seq, nil
}
