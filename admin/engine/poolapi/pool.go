// Package poolapi presents the nodes of a swarm as a single Docker host, called the pool, as the classic Docker Swarm did.
//
//	client ─► manager: role, audit, which node? ─► node: role, audit, the API's own handler
//
// The pool has the routes and roles of the Engine API. The manager finds or chooses a node,
// and passes the request on with the client's role. So every check of the node applies: access
// to the host, the trust policy, admin.local_exec_only. A manager reaches its own node the
// same way as the others.
//
// Containers of the pool are standalone containers, and each node is the source of truth for its own.
// A request asks the nodes for their inventories; nothing runs until the pool is used.
// Only a container that is to be rescheduled has a record in the swarm's store.
//
// The choice of a node is left to a [Placer].
//
// A node is trusted only for information about itself: if two nodes claim the same name or ID, the request fails.
package poolapi

import (
	"context"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"sync"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/registry"

	"skep/admin"
	"skep/admin/engine/httpapi"
	"skep/admin/engine/remote"
	"skep/admin/engine/swarmstate"
	"skep/exec/buildspec"
	"skep/exec/imagetag"
	"skep/store/errkind"
)

// Config is what an API needs.
type Config struct {
	// Routes are those of the Engine API, and NodeRoutes those of them that the pool may request of this node.
	Routes, NodeRoutes []admin.Route
	Router             *httpapi.Router
	Swarm              swarmstate.Source
	State              *swarmstate.State
	Nodes              *remote.Client
	Placer             Placer
	// These make this node's inventory. Images also resolves names for all nodes.
	Containers Containers
	Images     Images
	Volumes    Volumes
	Networks   Networks
	Host       Machine
	// ResolveImage is Images.Distribution with the origin of its answer. It may be nil.
	ResolveImage func(ctx context.Context, ref string, auth *registry.AuthConfig) (imagetag.Resolution, error)
	// LocalExecOnly says that this node refuses exec and attach through the pool.
	LocalExecOnly bool

	Audit *admin.Audit
	// Hosts are the names by which tcp clients may address the node.
	Hosts []string
	// Strategy names that of the Placer, for docker info.
	Strategy string
	// Exclude refuses all requests of the pool to this node.
	Exclude bool
	// OldImage, if set, is told why a rescheduled container may have got an old image.
	OldImage func(image string, why error)
	Logger   *slog.Logger
}

// API is one node's part in the pool.
type API struct {
	// ForClients is the Engine API of all nodes. It works on managers.
	ForClients http.Handler
	// ForManagers serves this node's containers. Only managers may reach it.
	ForManagers http.Handler

	cfg  Config
	seen lastSeen

	mu     sync.Mutex
	nodeOf map[string]string // guarded by mu: node IDs by container ID, a cache
}

// New returns the API of the pool.
func New(c Config) (*API, error) {
	p := &API{cfg: c, nodeOf: map[string]string{}}
	clients, err := admin.NewMux(admin.MuxConfig{Routes: p.routes(), Audit: c.Audit, Hosts: c.Hosts, Logger: c.Logger})
	if err != nil {
		return nil, err
	}
	managers, err := admin.NewMux(admin.MuxConfig{Routes: p.nodeRoutes(), Audit: c.Audit, Logger: c.Logger})
	if err != nil {
		return nil, err
	}
	p.ForClients = p.cfg.Router.Versioned(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if path := qualified(r.Method, r.URL.Path); path != r.URL.Path && r.URL.Query().Get("link") != "1" {
			r = r.Clone(r.Context())
			r.URL.Path, r.URL.RawPath = path, ""
		}
		clients.ServeHTTP(w, r)
	}))
	p.ForManagers = p.cfg.Router.Versioned(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		managers.ServeHTTP(w, r.WithContext(admin.WithPrincipal(r.Context(), remote.FromPool(r))))
	}))
	return p, nil
}

// qualified replaces NODE/NAME in a path by NAME@NODE, which is one segment.
func qualified(method, path string) string {
	s := strings.Split(path, "/")
	switch {
	case len(s) == 4 && (s[1] == "volumes" || s[1] == "containers" && method == http.MethodDelete):
		return "/" + s[1] + "/" + s[3] + "@" + s[2]
	case len(s) == 5 && s[1] == "containers" && s[4] != "ws":
		return "/containers/" + s[3] + "@" + s[2] + "/" + s[4]
	}
	return path
}

// routes returns the API's routes, with other handlers for those that concern nodes.
func (p *API) routes() []admin.Route {
	routes := slices.Clone(p.cfg.Routes)
	for i, r := range routes {
		if h := p.handler(r); h != nil {
			routes[i].Handler = p.cfg.Router.Serve(h)
		}
		if r.ForOperator != nil {
			routes[i].ForOperator = func(*http.Request) bool { return true } // the container's node decides
		}
	}
	return routes
}

// handler returns nil for a route that the manager answers as it does outside the pool.
func (p *API) handler(route admin.Route) httpapi.Handler {
	h := map[string]httpapi.Handler{
		"GET /info":                       p.info,
		"GET /events":                     p.events,
		"GET /system/df":                  notPooled,
		"GET /containers/json":            p.listContainers,
		"POST /containers/create":         p.createContainer,
		"POST /containers/prune":          p.prune,
		"GET /containers/{id}/json":       p.inspectContainer,
		"GET /containers/{id}/attach/ws":  notPooled,
		"POST /containers/{id}/start":     p.changeContainer,
		"POST /containers/{id}/restart":   p.changeContainer,
		"POST /containers/{id}/stop":      p.changeContainer,
		"POST /containers/{id}/kill":      p.changeContainer,
		"POST /containers/{id}/rename":    p.renameContainer,
		"DELETE /containers/{id}":         p.changeContainer,
		"DELETE /containers/{id}/{alias}": notPooled,
		"POST /build":                     p.build(route.Handler),
		"GET " + buildspec.SectionsPath:   notPooled, // the node of a build is not chosen yet
		"POST /commit":                    p.commit,
		"POST /networks/{id}/connect":     p.rewire,
		"POST /networks/{id}/disconnect":  p.rewire,
		"GET /images/json":                p.listImages,
		"POST /images/create":             p.pullImage(route.Handler),
		"POST /images/prune":              p.prune,
		"GET /images/get":                 p.saveImages,
		"GET /images/{name...}":           p.onImage,
		"POST /images/{name...}":          p.onImage,
		"DELETE /images/{name...}":        p.removeImage,
		"GET /volumes":                    p.listVolumes,
		"POST /volumes/create":            p.createVolume,
		"POST /volumes/prune":             p.prune,
	}[route.Pattern]
	switch {
	case h != nil, !remote.Pooled(route.Pattern):
		return h
	case strings.Contains(route.Pattern, " /containers/{id}"):
		return p.onContainer
	case strings.Contains(route.Pattern, " /exec/{id}"):
		return p.onExec
	case strings.Contains(route.Pattern, " /volumes/{name}"):
		return p.onVolume
	}
	return notPooled
}

func notPooled(_ http.ResponseWriter, r *http.Request) error {
	return errkind.Errorf(errdefs.ErrNotImplemented, "the pool does not support %s: use the API of one node", r.Pattern)
}
