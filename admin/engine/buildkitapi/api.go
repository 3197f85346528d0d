package buildkitapi

import (
	"context"
	"net"
	"net/http"
	"runtime/debug"
	"sync"

	control "github.com/moby/buildkit/api/services/control"
	gateway "github.com/moby/buildkit/frontend/gateway/pb"
	"github.com/moby/buildkit/session"
	"github.com/opencontainers/go-digest"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"skep/admin"
	"skep/admin/engine/hostaccess"
	"skep/admin/engine/httpapi"
	"skep/admin/engine/imageapi"
)

// API serves the two routes by which buildx talks to a BuildKit daemon. Both upgrade their connection to HTTP/2. On
// /grpc the client calls the node to run builds. On /session the roles are reversed: the node calls the client, to
// fetch files, secrets and registry logins.
type API struct {
	Router  *httpapi.Router
	Builder imageapi.Builder
	Guard   *hostaccess.Guard

	once     sync.Once
	sessions *session.Manager
}

// Routes returns the routes for clients.
func (a *API) Routes() []admin.Route {
	return []admin.Route{
		httpapi.Stream(a.Router.Write(admin.Operator, "POST /session", a.serveSession)),
		httpapi.Stream(a.Router.Write(admin.Operator, "POST /grpc", a.serveCalls)),
	}
}

// sessionHeader has the ID that the client has chosen for its session. Its builds refer to the session by that ID.
const sessionHeader = "X-Docker-Expose-Session-Uuid"

func (a *API) manager() *session.Manager {
	a.once.Do(func() { a.sessions, _ = session.NewManager() }) // it never fails
	return a.sessions
}

// ofCaller turns a name that a client has chosen into one that is private to the calling user. Otherwise a user could
// reach another's session or uploaded files by choosing the same name.
func ofCaller(ctx context.Context, name string) string {
	return digest.FromString(admin.Caller(ctx).Name + "\x00" + name).Encoded()
}

func (a *API) serveSession(w http.ResponseWriter, r *http.Request) error {
	if r.Header.Get(sessionHeader) == "" {
		return httpapi.Invalid("a request to open a build session needs the header %s", sessionHeader)
	}
	return upgrade(w, r, func(ctx context.Context, conn net.Conn) {
		_ = a.keepSession(ctx, conn, r.Header) // a build that needs the session fails
	})
}

// keepSession makes a session available to the caller's builds, and blocks until the session or ctx ends.
func (a *API) keepSession(ctx context.Context, conn net.Conn, given map[string][]string) error {
	header := http.Header{}
	for name, values := range given {
		header[http.CanonicalHeaderKey(name)] = values
	}
	header.Set(sessionHeader, ofCaller(ctx, header.Get(sessionHeader)))
	return a.manager().HandleConn(ctx, conn, header)
}

// serveCalls serves BuildKit's gRPC services on one connection. Each connection gets a server of its own, so that its
// builds are invisible to other clients.
func (a *API) serveCalls(w http.ResponseWriter, r *http.Request) error {
	return upgrade(w, r, func(ctx context.Context, conn net.Conn) {
		server := grpc.NewServer(
			grpc.UnaryInterceptor(func(ctx context.Context, req any, _ *grpc.UnaryServerInfo, call grpc.UnaryHandler) (reply any, err error) {
				defer a.recoverPanic(ctx, &err)
				return call(ctx, req)
			}),
			grpc.StreamInterceptor(func(service any, stream grpc.ServerStream, _ *grpc.StreamServerInfo, call grpc.StreamHandler) (err error) {
				defer a.recoverPanic(stream.Context(), &err)
				return call(service, stream)
			}),
			grpc.WaitForHandlers(true),
		)
		defer server.Stop()
		c := &connection{API: a, builds: map[string]*build{}}
		control.RegisterControlServer(server, &controller{connection: c})
		gateway.RegisterLLBBridgeServer(server, &bridge{connection: c})
		// Served like this, each call has the values of the request's context: the caller, and the audit log.
		serveHTTP2(ctx, conn, server)
	})
}

// recoverPanic turns a handler's panic into an error, as net/http does. gRPC would let it end the node's process. It
// must be deferred.
func (a *API) recoverPanic(ctx context.Context, err *error) {
	if p := recover(); p != nil {
		a.Router.Logger.ErrorContext(ctx, "panic while handling a buildx request", "panic", p, "stack", string(debug.Stack()))
		*err = status.Error(codes.Internal, "internal error in the node's builder: see the node's log")
	}
}
