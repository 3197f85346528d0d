package appliance

import (
	"context"
	"net/http"

	"github.com/coreos/go-systemd/v22/daemon"

	"skep/appliance/parts/front"
	"skep/appliance/pool"
)

// The admin API is Docker's Engine API plus Skep's own routes. This file starts serving it on the node's listeners
// (n.front), and provides its host names, its TLS certificate and the pool's routes. The node file is the node's
// configuration file.

// serve serves the admin API on all listeners until ctx ends. It notifies systemd that
// the node is ready.
func (n *node) serve(ctx context.Context) error {
	if _, err := daemon.SdNotify(true, daemon.SdNotifyReady); err != nil {
		n.logger.WarnContext(ctx, "could not notify the service manager that the node is ready", "err", err)
	}
	// A node file counts as good, and becomes the fallback for a later bad one, once the node has served a request
	// with it. A locked node has not applied the whole file yet, so its requests do not count.
	answered := func() {
		if n.member.Unlocked.Load() {
			n.machine.File.Answered()
		}
	}
	return n.front.Serve(ctx, answered)
}

// openPool creates the pool, the API that presents the containers of all nodes as one Docker host. It adds the pool's
// routes to the handler for managers, and returns api with the pool's routes for clients added.
func (n *node) openPool(api http.Handler) (_ http.Handler, err error) {
	n.pool, err = pool.New(pool.Config{
		API: n.api, Audit: n.audits.Main, Hosts: n.machine.Hosts(),
		Strategy: n.machine.Config.Pool.Strategy, Exclude: n.machine.Config.Pool.Exclude,
		OldImage: n.images.Pulls.NoteUnattended,
		Logger:   n.logger.With("part", "pool"),
	})
	if err != nil {
		return nil, err
	}
	n.peers = front.WithPool(n.peers, n.pool.ForManagers)
	return front.WithPool(api, n.pool.ForClients), nil
}
