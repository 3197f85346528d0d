package link

import (
	"context"
	"net/netip"
	"path/filepath"
	"time"

	"golang.org/x/sync/errgroup"

	"skep/store/pace"
	"skep/store/tunnel"
)

// With WireGuard, the tunnel between the nodes is in a network namespace of its own, and a socket can use it only if it
// was opened there. This file opens sockets in the right namespace: the tunnel's or the machine's.

// Tunnel is the path of the network namespace that has a node's end of WireGuard. The namespace is made when
// the swarm first uses WireGuard, and stays until the machine restarts, so a socket in it never has to
// be opened again. The empty Tunnel never exists.
type Tunnel string

// TunnelIn returns the tunnel of the node that has a run directory.
func TunnelIn(runDir string) Tunnel { return Tunnel(filepath.Join(runDir, "wireguard")) }

// For calls open in the namespace to which an address belongs: the tunnel's, or else the caller's.
func (t Tunnel) For(a netip.Addr, open func() error) error {
	if t == "" || !tunnel.Has(a) {
		return open()
	}
	return Within(string(t), open)
}

// Side is one of the two network namespaces. The zero Side is the machine's.
type Side struct{ tunnel Tunnel }

// Has reports whether an address is reached from this side.
func (s Side) Has(a netip.Addr) bool { return tunnel.Has(a) == (s.tunnel != "") }

// Open calls open in the side's namespace.
func (s Side) Open(open func() error) error {
	if s.tunnel == "" {
		return open()
	}
	return Within(string(s.tunnel), open)
}

// BothSides runs serve for the machine, and for the tunnel as soon as that exists. The first error ends both.
func (t Tunnel) BothSides(ctx context.Context, serve func(context.Context, Side) error) error {
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return serve(ctx, Side{}) })
	g.Go(func() error {
		// Another process makes the namespace, and a mount gives no event.
		for !Pinned(string(t)) {
			if err := pace.Pause(ctx, time.Second); err != nil {
				return err
			}
		}
		return serve(ctx, Side{t})
	})
	return g.Wait()
}
