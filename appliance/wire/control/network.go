package control

import (
	"context"
	"net"
	"net/netip"
)

// Network replaces the machine's TCP in a simulation.
type Network interface {
	Dial(ctx context.Context, network, addr string) (net.Conn, error)
	Listen(addr netip.AddrPort) (net.Listener, error)
}

type networkKey struct{}

// WithNetwork returns a context under which this package dials and listens only on n. The network is in the context
// because some connections are made without a [Dialer], as in [Join].
func WithNetwork(ctx context.Context, n Network) context.Context {
	return context.WithValue(ctx, networkKey{}, n)
}

// NetworkOf returns the network of [WithNetwork], or nil for the machine's own.
func NetworkOf(ctx context.Context) Network {
	n, _ := ctx.Value(networkKey{}).(Network)
	return n
}

// Listen opens the listener for [Port.Serve].
func Listen(ctx context.Context, addr netip.AddrPort) (net.Listener, error) {
	if n := NetworkOf(ctx); n != nil {
		return n.Listen(addr)
	}
	return new(net.ListenConfig).Listen(ctx, "tcp", addr.String())
}

// dialOf returns dial, unless ctx has a simulated network.
func dialOf(ctx context.Context, dial dialFunc) dialFunc {
	if n := NetworkOf(ctx); n != nil {
		return n.Dial
	}
	return dial
}
