package engine

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"time"

	"github.com/moby/moby/api/types/registry"

	"skep/admin"
	"skep/admin/machine"
	"skep/admin/overview"
	"skep/admin/problems"
	"skep/admin/stack"
	"skep/exec/imagetag"
)

// Config holds what the API uses. All fields are required unless they say otherwise.
type Config struct {
	Swarm      Swarm
	Backups    Backups
	Containers Containers
	Files      Files
	Builder    Builder
	Images     Images
	Volumes    Volumes
	Networks   Networks
	TaskLogs   TaskLogs
	Host       Host
	Events     *Journal
	// LocalNetworks changes those of Networks that are not the swarm's.
	LocalNetworks LocalNetworks
	// Connect opens a connection to another node, which serves [API.PeerRoutes] on
	// it. Only managers may connect. Nil means that other nodes are not reachable.
	Connect func(ctx context.Context, node string) (net.Conn, error)
	// NetworksPrepared reports whether Networks.Health answers at once. Nil means that it always does.
	NetworksPrepared func() bool
	// Machine returns the problems of this machine. It may be nil.
	Machine func() problems.Machine
	// NamedVolumes returns those of the volumes that a service names. It may be nil.
	NamedVolumes func(ctx context.Context, volumes []string) ([]string, error)
	// Reports returns the problems that the swarm's nodes find of themselves. It may be nil.
	Reports func(context.Context) problems.Reports
	// Readdress changes the address that the node advertises, and tells it those of managers. It may be nil.
	Readdress func(ctx context.Context, advertise string, managers []string) error
	// ReadCompose returns the objects of a Compose file. It may be nil.
	ReadCompose func(ctx context.Context, name string, req stack.Request) (stack.Objects, error)
	// OS is nil unless the machine runs the OS image.
	OS OS
	// MachineRoutes are the routes about one node that other packages serve.
	MachineRoutes []machine.Route
	// Volatile reports whether a path of the machine is in memory. It may be nil.
	Volatile func(path string) bool
	// ResolveImage is Images.Distribution with the origin of its answer. It may be nil.
	ResolveImage func(ctx context.Context, ref string, auth *registry.AuthConfig) (imagetag.Resolution, error)
	// TaggedAt returns when the image name:tag@digest got its tag, or the zero time. It may be nil.
	TaggedAt func(ctx context.Context, ref string) time.Time
	// Trust decides whether this node runs an image. Nil means that it runs all.
	Trust TrustCheck
	// LocalExecOnly refuses exec and attach by way of [API.PeerRoutes].
	LocalExecOnly bool
	// Version is the product's version, for the Server header.
	Version string
	Logger  *slog.Logger
}

// API serves the Engine API's routes.
type API struct {
	Config
	remote   *http.Transport
	versions versions
	lookups  lookups
	meter    overview.Meter
	loads    overview.Loads
	reports  overview.Reports
	runs     operatorRuns
}

// New returns an API, or an error if a required field of c is missing.
func New(c Config) (*API, error) {
	switch {
	case c.Swarm == nil, c.Host == nil, c.Events == nil, c.Logger == nil:
		return nil, errors.New("engine: swarm, host, events and logger are required")
	case c.Containers == nil, c.Images == nil, c.Volumes == nil, c.Networks == nil, c.TaskLogs == nil:
		return nil, errors.New("engine: the node's runtime is required")
	}
	return &API{Config: c, remote: newRemote(c.Connect)}, nil
}

// handler serves one route. If it returns an error, the error becomes the reply.
type handler func(w http.ResponseWriter, r *http.Request) error

// Routes returns every route of the API. Their patterns have no API version: wrap
// the mux that serves them in [API.Versioned].
func (a *API) Routes() []admin.Route {
	return slices.Concat(
		a.systemRoutes(),
		a.pluginRoutes(),
		a.swarmRoutes(),
		a.formatRoutes(),
		a.backupRoutes(),
		a.nodeRoutes(),
		a.serviceRoutes(),
		a.taskRoutes(),
		a.secretRoutes(),
		a.configRoutes(),
		a.distributionRoutes(),
		a.trustRoutes(),
		a.containerRoutes(),
		a.fileRoutes(),
		a.buildRoutes(),
		a.imageRoutes(),
		a.volumeRoutes(),
		a.networkRoutes(),
		a.checkRoutes(),
		a.dashboardRoutes(),
		a.usageRoutes(),
		a.osRoutes(),
		a.machineRoutes(),
	)
}

// read returns a route that changes nothing and is open to viewers.
func (a *API) read(pattern string, h handler) admin.Route {
	return admin.Route{Pattern: pattern, Role: admin.Viewer, Handler: a.serve(h)}
}

// write returns a route that changes something, for role and above.
func (a *API) write(role admin.Role, pattern string, h handler) admin.Route {
	return admin.Route{Pattern: pattern, Role: role, Mutates: true, Handler: a.serve(h)}
}

// stream returns r without a limit on the request's body, for archives and for
// connections that become a stream.
func stream(r admin.Route) admin.Route {
	r.Stream = true
	return r
}

// serve turns a handler's error into a reply.
func (a *API) serve(h handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		t := &tracked{ResponseWriter: w}
		if r.Method == http.MethodGet || r.Method == http.MethodHead {
			r = r.WithContext(context.WithValue(r.Context(), readKey{}, http.ResponseWriter(t)))
		}
		if err := h(t, r); err != nil {
			a.fail(t, r, err)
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
