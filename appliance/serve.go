package appliance

import (
	"context"
	"crypto/tls"
	"net/http"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"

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
		if n.member.unlocked.Load() {
			n.machine.file.Answered()
		}
	}
	return n.front.Serve(ctx, answered)
}

// hosts returns the names by which clients may address the node over TCP: its host name, and admin.hosts from the
// node file.
func (m *machine) hosts() []string { return append([]string{m.host.Name()}, m.cfg.Admin.Hosts...) }

// ownCertificate returns the self-signed certificate of the admin API, valid for all of the node's names and
// addresses. The node stores and reuses it, because clients pin it.
func (m *machine) ownCertificate() (tls.Certificate, error) {
	hosts := append(m.hosts(), "localhost", "127.0.0.1")
	links, err := m.links.list()
	if err != nil {
		return tls.Certificate{}, err
	}
	for _, l := range links {
		for _, a := range l.Addrs {
			hosts = append(hosts, a.String())
		}
	}
	return m.preUnlock.Server(hosts, time.Now())
}

// openPool creates the pool, the API that presents the containers of all nodes as one Docker host. It adds the pool's
// routes to the handler for managers, and returns api with the pool's routes for clients added.
func (n *node) openPool(api http.Handler) (_ http.Handler, err error) {
	n.pool, err = pool.New(pool.Config{
		API: n.api, Audit: n.audits.main, Hosts: n.machine.hosts(),
		Strategy: n.machine.cfg.Pool.Strategy, Exclude: n.machine.cfg.Pool.Exclude,
		OldImage: n.images.pulls.NoteUnattended,
		Logger:   n.logger.With("part", "pool"),
	})
	if err != nil {
		return nil, err
	}
	n.peers = withPool(n.peers, n.pool.ForManagers)
	return withPool(api, n.pool.ForClients), nil
}
