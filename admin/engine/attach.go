package engine

import (
	"net/http"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"

	"skep/exec/logline"
	"skep/exec/stdio"
	"skep/store/errkind"
)

// containerAttach connects the client to the container's streams. It waits for a
// container that was created and not started yet: "docker run" attaches first, and
// starts the container when it has the reply.
func (a *API) containerAttach(w http.ResponseWriter, r *http.Request) error {
	ctx := r.Context()
	c, q, err := a.attachRequest(r)
	if err != nil {
		return err
	}
	x, err := hijack(w, r, streamType(r, q.tty))
	if err != nil {
		return err
	}
	defer x.close()
	s := x.streams(q)
	if replays(r, &c) {
		x.begin()
		a.replay(r, c, s)
	}
	if !flag(r, "stream") {
		x.begin()
		return nil
	}
	s.Attached = x.begin
	switch err := a.Containers.Attach(ctx, c.ID, s); {
	case x.begun:
		writeStreamError(ctx, s, err)
	case err != nil:
		x.refuse(err)
	default:
		x.begin()
	}
	return nil
}

// attachRequest returns the container and the streams that a client wants to attach to.
func (a *API) attachRequest(r *http.Request) (c container.InspectResponse, q attachOptions, err error) {
	c, err = a.Containers.Inspect(r.Context(), r.PathValue("id"), false)
	if err != nil {
		return c, q, err
	}
	tty := c.Config != nil && c.Config.Tty
	keys, err := detachKeys(param(r, "detachKeys"), tty)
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
	q = attachOptions{
		stdin: flag(r, "stdin"), stdout: flag(r, "stdout"), stderr: flag(r, "stderr"),
		tty: tty, detachKeys: keys,
	}
	return c, q, nil
}

// replays reports whether the log is sent first. A container that has never run has none, and
// its client must not get the reply before it is attached.
func replays(r *http.Request, c *container.InspectResponse) bool {
	return flag(r, "logs") && (c.State == nil || c.State.Status != container.StateCreated)
}

// replay writes the container's existing log to the streams.
func (a *API) replay(r *http.Request, c container.InspectResponse, s stdio.Streams) {
	q := logline.Query{Stdout: s.Stdout != nil, Stderr: s.Stderr != nil, Tail: -1}
	for line, err := range a.Containers.Logs(r.Context(), c.ID, q) {
		if err != nil {
			writeStreamError(r.Context(), s, err)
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
