package httpapi

import (
	"context"
	"log/slog"
	"net/http"

	"skep/admin"
)

// Router makes routes of handlers.
type Router struct {
	// Version is the product's version, for the Server header.
	Version string
	Logger  *slog.Logger
}

// Wait returns a POST route that changes nothing and is not audited.
func (rt *Router) Wait(pattern string, h Handler) admin.Route {
	return admin.Route{Pattern: pattern, Role: admin.Operator, Handler: rt.Serve(h)}
}

// Refuse returns the handler of a route that is not implemented.
func Refuse(what string) Handler {
	return func(http.ResponseWriter, *http.Request) error { return Unbuilt(what) }
}

// Handler serves one route. If it returns an error, the error becomes the reply.
type Handler func(w http.ResponseWriter, r *http.Request) error

// Read returns a route that changes nothing and is open to viewers.
func (rt *Router) Read(pattern string, h Handler) admin.Route {
	return admin.Route{Pattern: pattern, Role: admin.Viewer, Handler: rt.Serve(h)}
}

// Write returns a route that changes something, for role and above.
func (rt *Router) Write(role admin.Role, pattern string, h Handler) admin.Route {
	return admin.Route{Pattern: pattern, Role: role, Mutates: true, Handler: rt.Serve(h)}
}

// Stream returns r without a limit on the request's body, for archives and for
// connections that become a stream.
func Stream(r admin.Route) admin.Route {
	r.Stream = true
	return r
}

// Serve turns a handler's error into a reply.
func (rt *Router) Serve(h Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		t := &tracked{ResponseWriter: w}
		if r.Method == http.MethodGet || r.Method == http.MethodHead {
			r = r.WithContext(context.WithValue(r.Context(), readKey{}, http.ResponseWriter(t)))
		}
		if err := h(t, r); err != nil {
			rt.fail(t, r, err)
		}
	})
}

// tracked records whether the reply has begun: then an error cannot be its status.
type tracked struct {
	http.ResponseWriter
	begun bool
}

func (t *tracked) WriteHeader(status int) {
	t.begun = true
	t.ResponseWriter.WriteHeader(status)
}

func (t *tracked) Write(p []byte) (int, error) {
	t.begun = true
	return t.ResponseWriter.Write(p)
}

// Unwrap lets [http.ResponseController] flush and hijack.
func (t *tracked) Unwrap() http.ResponseWriter { return t.ResponseWriter }

// readKey is the key of the reply in the context of a request that only reads.
type readKey struct{}

// ReadOnlyReply returns the reply to ctx's request, if that request only reads.
func ReadOnlyReply(ctx context.Context) (w http.ResponseWriter, ok bool) {
	w, ok = ctx.Value(readKey{}).(http.ResponseWriter)
	return w, ok
}
