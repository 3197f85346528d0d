package appliance

import (
	"context"
	"crypto/tls"
	"fmt"
	"slices"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"

	"skep/admin"
	"skep/appliance/config"
	"skep/pki"
)

// serve serves the admin API on all listeners until ctx ends. It notifies systemd that
// the node is ready.
func (n *node) serve(ctx context.Context) error {
	if _, err := daemon.SdNotify(true, daemon.SdNotifyReady); err != nil {
		n.logger.WarnContext(ctx, "could not notify the service manager that the node is ready", "err", err)
	}
	server := &admin.Server{Listeners: n.listeners, Handler: &n.handler, Logger: n.logger.With("part", "admin"), Grace: time.Second}
	return n.serveWithPool(ctx, server)
}

// listen opens the node's listeners, unless they are open.
func (n *node) listen(ctx context.Context) error {
	if n.listeners != nil {
		return nil
	}
	c, err := n.listenConfig()
	if err != nil {
		return err
	}
	if n.listeners, err = admin.Listen(ctx, c); err != nil {
		return err
	}
	n.poolListeners, err = n.listenForPool(ctx, c)
	return err
}

// listenConfig converts the admin section of the node file.
func (n *node) listenConfig() (admin.ListenConfig, error) {
	c := admin.ListenConfig{Groups: map[uint32]admin.Role{}, Open: inheritedSockets()}
	for _, l := range n.cfg.Admin.Listen {
		c.Endpoints = append(c.Endpoints, admin.Endpoint{Network: l.Network, Address: l.Address})
	}
	for gid, name := range n.cfg.Admin.Groups {
		role, err := admin.ParseRole(name)
		if err != nil {
			return c, fmt.Errorf("admin.groups: %w", err)
		}
		c.Groups[gid] = role
	}
	if !slices.ContainsFunc(n.cfg.Admin.Listen, func(l config.Listener) bool { return l.Network == "tcp" }) {
		return c, nil
	}
	clientCA, err := n.cfg.Admin.TLS.ClientCA.Certificates()
	if err != nil {
		return c, fmt.Errorf("admin.tls.client_ca: %w", err)
	}
	if n.cfg.Admin.TLS.ServerCA != "" {
		authority, failed := n.serverAuthority()
		if failed != nil {
			return c, fmt.Errorf("admin.tls.server_ca: %w", failed)
		}
		c.TLS, err = admin.IssuingTLS(authority, n.hosts(), clientCA)
		return c, err
	}
	cert, err := n.serverCertificate()
	if err != nil {
		return c, err
	}
	c.TLS, err = admin.ServerTLS(cert, clientCA)
	return c, err
}

// hosts returns the names by which clients may address the node over tcp: its host name,
// and those of the node file.
func (n *node) hosts() []string { return append([]string{n.host.hostname}, n.cfg.Admin.Hosts...) }

// serverAuthority returns the CA that signs the server's certificates.
func (n *node) serverAuthority() (*pki.Root, error) {
	text, err := n.cfg.Admin.TLS.ServerCA.Read()
	if err != nil {
		return nil, err
	}
	return pki.ParseAuthority(text)
}

// serverCertificate returns the certificate of the node file, or else one that the node
// made and keeps, because clients pin it.
func (n *node) serverCertificate() (tls.Certificate, error) {
	t := n.cfg.Admin.TLS
	if t.Cert == "" {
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
	cert, err := t.Cert.Certificates()
	if err != nil {
		return tls.Certificate{}, fmt.Errorf("admin.tls.cert: %w", err)
	}
	key, err := t.Key.Read()
	if err != nil {
		return tls.Certificate{}, fmt.Errorf("admin.tls.key: %w", err)
	}
	pair, err := tls.X509KeyPair(cert, key)
	if err != nil {
		return pair, fmt.Errorf("admin.tls: cert %s and key %s: %w", t.Cert, t.Key, err)
	}
	return pair, nil
}
