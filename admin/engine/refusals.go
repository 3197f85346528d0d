package engine

import (
	"errors"
	"io"
	"net/http"
	"os"
	"time"

	"github.com/containerd/errdefs"

	"skep/admin"
	"skep/store/errkind"
)

// uploadTimeout is how long a client may go on sending a request that was refused.
const uploadTimeout = time.Minute

// drained sends the refusals of next at once and then reads the rest of the request. The
// server would close the connection instead, and a client that is still sending would get
// a reset and not the reason.
func drained(next http.HandlerFunc) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.ContentLength == 0 || r.ProtoMajor != 1 {
			next(w, r)
			return
		}
		body, reply := r.Body, &uploadReply{ResponseWriter: w}
		next(reply, r)
		c := http.NewResponseController(w)
		if !reply.refused || c.Flush() != nil || c.SetReadDeadline(time.Now().Add(uploadTimeout)) != nil {
			return
		}
		if _, err := io.Copy(io.Discard, body); errors.Is(err, os.ErrDeadlineExceeded) {
			panic(http.ErrAbortHandler) // the rest must not be read as the next request
		}
	})
}

// uploadReply keeps the request's body readable after a refusal.
type uploadReply struct {
	http.ResponseWriter
	refused bool
}

func (u *uploadReply) WriteHeader(status int) {
	if status >= http.StatusBadRequest {
		u.refused = http.NewResponseController(u.ResponseWriter).EnableFullDuplex() == nil
	}
	u.ResponseWriter.WriteHeader(status)
}

// Unwrap lets [http.ResponseController] flush and hijack.
func (u *uploadReply) Unwrap() http.ResponseWriter { return u.ResponseWriter }

// pluginRoutes reply as a node on which no plugin is installed, and refuse to install one.
func (a *API) pluginRoutes() []admin.Route {
	refused := refuse("plugins are")
	return []admin.Route{
		a.read("GET /plugins", listPlugins),
		a.read("GET /plugins/privileges", refused),
		a.read("GET /plugins/{name...}", inspectPlugin),
		a.write(admin.Admin, "POST /plugins/{name...}", refused),
		a.write(admin.Admin, "DELETE /plugins/{name...}", refused),
	}
}

func listPlugins(w http.ResponseWriter, _ *http.Request) error {
	return writeJSON(w, http.StatusOK, []struct{}{})
}

// inspectPlugin replies 404, because docker inspect tries every kind of object.
func inspectPlugin(_ http.ResponseWriter, r *http.Request) error {
	name, _ := nameAndVerb(r)
	return errkind.Errorf(errdefs.ErrNotFound, "plugin %q not found: plugins are not supported", name)
}
