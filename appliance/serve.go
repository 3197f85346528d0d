package appliance

import (
	"context"
	"crypto/tls"
	"errors"
	"net/http"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"

	"skep/admin"
)

// serve serves the admin API on all listeners until ctx ends. It notifies systemd that
// the node is ready.
func (n *node) serve(ctx context.Context) error {
	if _, err := daemon.SdNotify(true, daemon.SdNotifyReady); err != nil {
		n.logger.WarnContext(ctx, "could not notify the service manager that the node is ready", "err", err)
	}
	answering := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		n.handler.ServeHTTP(w, r)
		if n.unlocked.Load() { // only then has all of the file been used
			n.file.Answered()
		}
	})
	server := &admin.Server{Listeners: n.listeners, Handler: answering, Gate: &n.gate, Logger: n.logger.With("part", "admin"), Grace: time.Second}
	return n.serveWithPool(ctx, server)
}

// listen opens the node's listeners, unless they are open. One that fails is a flaw, as long as
// another one works.
func (n *node) listen(ctx context.Context) error {
	if n.listeners != nil {
		return nil
	}
	c := admin.ListenConfig{Groups: map[uint32]admin.Role{}, Open: inheritedSockets(), TLS: n.gate.TLS()}
	for gid, name := range n.cfg.Admin.Groups {
		c.Groups[gid], _ = admin.ParseRole(name) // the node file has valid ones only
	}
	var failed error
	for _, l := range n.cfg.Admin.Listen {
		c.Endpoints = []admin.Endpoint{{Network: l.Network, Address: l.Address}}
		opened, err := admin.Listen(ctx, c)
		if failed = errors.Join(failed, err); err == nil {
			n.listeners, n.listening = append(n.listeners, opened...), append(n.listening, l)
		}
	}
	if n.listeners == nil {
		return failed
	}
	var err error
	if n.poolListeners, err = n.listenForPool(ctx, c); failed == nil {
		failed = err
	}
	n.noteFlaw(ctx, "admin.listen", failed)
	return nil
}

// hosts returns the names by which clients may address the node over tcp: its host name,
// and those of the node file.
func (n *node) hosts() []string { return append([]string{n.host.Name()}, n.cfg.Admin.Hosts...) }

// ownCertificate returns a certificate that the node made and keeps, because clients pin it.
func (n *node) ownCertificate() (tls.Certificate, error) {
	hosts := append(n.hosts(), "localhost", "127.0.0.1")
	links, err := n.links()
	if err != nil {
		return tls.Certificate{}, err
	}
	for _, l := range links {
		for _, a := range l.Addrs {
			hosts = append(hosts, a.String())
		}
	}
	return n.preUnlock.Server(hosts, time.Now())
}
