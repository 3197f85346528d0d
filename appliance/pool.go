package appliance

import (
	"context"
	"net"
	"net/http"
	"strings"

	"skep/admin"
	"skep/admin/engine"
	"skep/appliance/pool"
)

// openPool makes both sides of the pool, and returns the node's API with the pool at its base
// path.
func (n *node) openPool(api http.Handler) (_ http.Handler, err error) {
	n.pool, err = pool.New(pool.Config{
		API: n.api, Audit: n.audit, Hosts: n.hosts(),
		Strategy: n.cfg.Pool.Strategy, Exclude: n.cfg.Pool.Exclude,
		OldImage: n.pulls.NoteUnattended,
		Logger:   n.logger.With("part", "pool"),
	})
	if err != nil {
		return nil, err
	}
	n.peers = withPool(n.peers, n.pool.ForManagers)
	return withPool(api, n.pool.ForClients), nil
}

// withPool returns a handler that sends requests below the pool's base path, and those on the
// pool's socket, to pooled.
func withPool(other, pooled http.Handler) http.Handler {
	below := http.StripPrefix(engine.PoolPath, pooled)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.Context().Value(poolSocketKey{}) != nil:
			pooled.ServeHTTP(w, r)
		case strings.HasPrefix(r.URL.Path, engine.PoolPath+"/"):
			below.ServeHTTP(w, r)
		default:
			other.ServeHTTP(w, r)
		}
	})
}

// poolSocketKey marks the context of requests on the pool's socket.
type poolSocketKey struct{}

// listenForPool opens the pool's socket, with the access of the API's.
func (n *node) listenForPool(ctx context.Context, c admin.ListenConfig) ([]net.Listener, error) {
	l, ok := n.cfg.Admin.PoolSocket()
	if !ok {
		return nil, nil
	}
	c.Endpoints = []admin.Endpoint{{Network: l.Network, Address: l.Address}}
	return admin.Listen(ctx, c)
}

// serveWithPool runs the API's server, and one like it on the pool's socket.
func (n *node) serveWithPool(ctx context.Context, api *admin.Server) error {
	pooled := *api
	pooled.Listeners = n.poolListeners
	return n.run(ctx, []part{
		{"listeners", api.Run},
		{"socket of the pool", func(ctx context.Context) error { return pooled.Run(context.WithValue(ctx, poolSocketKey{}, true)) }},
	})
}
