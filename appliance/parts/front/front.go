// Package front is the part of a node that listens for the admin API. The listeners stay open while the handler behind
// them is replaced, as happens when a locked node is unlocked.
package front

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"skep/admin"
	"skep/admin/config"
	"skep/appliance/hostos"
	"skep/appliance/nodefile"
	"skep/appliance/parts"
	"skep/appliance/parts/machine"
	"skep/appliance/parts/member"
)

// Front has the listeners of the admin API.
type Front struct {
	// Config is the node file's section at the start of the process.
	Config *config.Admin
	Flaws  *nodefile.Flaws
	Logger *slog.Logger
	// Identity may be called once the pre-unlock identity is open.
	Identity func() admin.Identity

	handler   atomic.Pointer[http.Handler]
	Gate      admin.Gate
	tcp       frontTLS
	listeners []net.Listener
	// Listening are the addresses of listeners.
	Listening []config.Listener
	// poolListeners has the socket of the pool, if the API has one.
	poolListeners []net.Listener
}

// New returns the API's listeners, which are not open yet.
func New(m *machine.Machine, mb *member.Member, logger *slog.Logger) *Front {
	f := &Front{Config: &m.Config.Admin, Flaws: &m.Flaws, Identity: func() admin.Identity { return identityOf(m, mb) }, Logger: logger.With("part", "admin")}
	f.tcp.opened = make(chan net.Listener, 1)
	return f
}

// identityOf returns the keys by which clients tell this machine from others with the same node file.
func identityOf(m *machine.Machine, mb *member.Member) admin.Identity {
	return admin.Identity{Key: m.PreUnlock.MachineKey(), NodeCertificate: func() *tls.Certificate {
		if !mb.Unlocked.Load() {
			return nil
		}
		cert, _, err := mb.Keys.State().TLS()
		if err != nil {
			return nil // the node is in no swarm
		}
		return &cert
	}}
}

// SetHandler replaces the handler, also while requests are served.
func (f *Front) SetHandler(h http.Handler) { f.handler.Store(&h) }

// ServeHTTP passes a request to the current handler.
func (f *Front) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	(*f.handler.Load()).ServeHTTP(w, r)
}

// Admits reports whether the holder of a certificate from an authority gets in over the network.
func (f *Front) Admits(authority *x509.Certificate) bool {
	onTCP := slices.ContainsFunc(slices.Concat(f.Listening, f.ForUsers()), func(l config.Listener) bool { return l.Network == "tcp" })
	return onTCP && f.Gate.Trusts(authority)
}

// Listen opens the node's listeners, unless they are open. One that fails is a flaw, as long as
// another one works.
func (f *Front) Listen(ctx context.Context) error {
	if f.listeners != nil {
		return nil
	}
	c := admin.ListenConfig{Groups: map[uint32]admin.Role{}, Open: hostos.InheritedSockets(), TLS: f.Gate.TLS()}
	for gid, name := range f.Config.Groups {
		c.Groups[gid], _ = admin.ParseRole(name) // the node file has valid ones only
	}
	var listenErr error
	for _, l := range f.Config.Listen {
		c.Endpoints = []admin.Endpoint{{Network: l.Network, Address: l.Address}}
		opened, err := admin.Listen(ctx, c)
		if listenErr = errors.Join(listenErr, err); err == nil {
			f.listeners, f.Listening = append(f.listeners, opened...), append(f.Listening, l)
		}
	}
	if f.listeners == nil {
		return listenErr
	}
	var err error
	if f.poolListeners, err = f.listenForPool(ctx, c); listenErr == nil {
		listenErr = err
	}
	f.Flaws.Note(ctx, "admin.listen", listenErr)
	return nil
}

// listenForPool opens the pool's socket, with the access of the API's.
func (f *Front) listenForPool(ctx context.Context, c admin.ListenConfig) ([]net.Listener, error) {
	l, ok := f.Config.PoolSocket()
	if !ok {
		return nil, nil
	}
	c.Endpoints = []admin.Endpoint{{Network: l.Network, Address: l.Address}}
	return admin.Listen(ctx, c)
}

// Serve serves the API's listeners until ctx ends. It calls answered after each request.
func (f *Front) Serve(ctx context.Context, answered func()) error {
	return parts.Run(ctx, []parts.Loop{
		parts.NewLoop("listeners", func(ctx context.Context) error { return f.serve(ctx, f.listeners, answered) }),
		parts.NewLoop("listener for users", func(ctx context.Context) error { return f.ServeUsers(ctx, answered) }),
		parts.NewLoop("socket of the pool", func(ctx context.Context) error {
			return f.serve(context.WithValue(ctx, poolSocketKey{}, true), f.poolListeners, answered)
		}),
	})
}

func (f *Front) serve(ctx context.Context, listeners []net.Listener, answered func()) error {
	handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		f.ServeHTTP(w, r)
		answered()
	})
	server := &admin.Server{Listeners: listeners, Handler: handler, Gate: &f.Gate, Logger: f.Logger, Grace: time.Second}
	return server.Run(ctx)
}

// Close closes the listeners.
func (f *Front) Close() {
	for _, l := range slices.Concat(f.poolListeners, f.listeners) {
		_ = l.Close()
	}
	f.tcp.mu.Lock()
	defer f.tcp.mu.Unlock()
	if f.tcp.listener != nil {
		_ = f.tcp.listener.Close()
	}
}
