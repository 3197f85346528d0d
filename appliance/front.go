package appliance

import (
	"context"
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
)

// front has the listeners of the admin API.
type front struct {
	// Config is the node file's section at the start of the process.
	Config *config.Admin
	Flaws  *nodefile.Flaws
	Logger *slog.Logger
	// Identity may be called once the pre-unlock identity is open.
	Identity func() admin.Identity

	handler   atomic.Pointer[http.Handler]
	gate      admin.Gate
	tcp       frontTLS
	listeners []net.Listener
	// listening are the addresses of listeners.
	listening []config.Listener
	// poolListeners has the socket of the pool, if the API has one.
	poolListeners []net.Listener
}

// SetHandler replaces the handler, also while requests are served.
func (f *front) SetHandler(h http.Handler) { f.handler.Store(&h) }

// ServeHTTP passes a request to the current handler.
func (f *front) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	(*f.handler.Load()).ServeHTTP(w, r)
}

// Admits reports whether the holder of a certificate from an authority gets in over the network.
func (f *front) Admits(authority *x509.Certificate) bool {
	onTCP := slices.ContainsFunc(slices.Concat(f.listening, f.forUsers()), func(l config.Listener) bool { return l.Network == "tcp" })
	return onTCP && f.gate.Trusts(authority)
}

// Listen opens the node's listeners, unless they are open. One that fails is a flaw, as long as
// another one works.
func (f *front) Listen(ctx context.Context) error {
	if f.listeners != nil {
		return nil
	}
	c := admin.ListenConfig{Groups: map[uint32]admin.Role{}, Open: hostos.InheritedSockets(), TLS: f.gate.TLS()}
	for gid, name := range f.Config.Groups {
		c.Groups[gid], _ = admin.ParseRole(name) // the node file has valid ones only
	}
	var listenErr error
	for _, l := range f.Config.Listen {
		c.Endpoints = []admin.Endpoint{{Network: l.Network, Address: l.Address}}
		opened, err := admin.Listen(ctx, c)
		if listenErr = errors.Join(listenErr, err); err == nil {
			f.listeners, f.listening = append(f.listeners, opened...), append(f.listening, l)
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
func (f *front) listenForPool(ctx context.Context, c admin.ListenConfig) ([]net.Listener, error) {
	l, ok := f.Config.PoolSocket()
	if !ok {
		return nil, nil
	}
	c.Endpoints = []admin.Endpoint{{Network: l.Network, Address: l.Address}}
	return admin.Listen(ctx, c)
}

// Serve serves the API's listeners until ctx ends. It calls answered after each request.
func (f *front) Serve(ctx context.Context, answered func()) error {
	return parts.Run(ctx, []parts.Loop{
		parts.NewLoop("listeners", func(ctx context.Context) error { return f.serve(ctx, f.listeners, answered) }),
		parts.NewLoop("listener for users", func(ctx context.Context) error { return f.ServeUsers(ctx, answered) }),
		parts.NewLoop("socket of the pool", func(ctx context.Context) error {
			return f.serve(context.WithValue(ctx, poolSocketKey{}, true), f.poolListeners, answered)
		}),
	})
}

func (f *front) serve(ctx context.Context, listeners []net.Listener, answered func()) error {
	handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		f.ServeHTTP(w, r)
		answered()
	})
	server := &admin.Server{Listeners: listeners, Handler: handler, Gate: &f.gate, Logger: f.Logger, Grace: time.Second}
	return server.Run(ctx)
}

// Close closes the listeners.
func (f *front) Close() {
	for _, l := range slices.Concat(f.poolListeners, f.listeners) {
		_ = l.Close()
	}
	f.tcp.mu.Lock()
	defer f.tcp.mu.Unlock()
	if f.tcp.listener != nil {
		_ = f.tcp.listener.Close()
	}
}
