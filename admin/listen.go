package admin

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"os"
	"sync/atomic"
	"syscall"
)

// Endpoint is an address on which the API is served.
type Endpoint struct {
	Network string // unix, vsock or tcp
	// Address is a path, a port or host:port.
	Address string
}

func (e Endpoint) String() string { return e.Network + "://" + e.Address }

// ListenConfig holds what the listeners need.
type ListenConfig struct {
	Endpoints []Endpoint
	// Groups maps Unix groups to the roles of their members on unix sockets.
	Groups map[uint32]Role
	// TLS is required for tcp; see [ServerTLS].
	TLS *tls.Config
	// Open holds unix sockets, by path, that another process listens on and
	// passes on to this one. They stay open when this process ends: containers
	// that have mounted such a socket keep it, and requests wait for the next
	// process.
	Open map[string]*os.File
}

// Listen opens all endpoints, or none. Closing a listener frees its address.
func Listen(ctx context.Context, c ListenConfig) ([]net.Listener, error) {
	var ls []net.Listener
	for _, e := range c.Endpoints {
		l, err := listen(ctx, e, c)
		if err != nil {
			for _, l := range ls {
				_ = l.Close()
			}
			return nil, fmt.Errorf("listen on %s: %w", e, err)
		}
		ls = append(ls, l)
	}
	return ls, nil
}

func listen(ctx context.Context, e Endpoint, c ListenConfig) (net.Listener, error) {
	switch e.Network {
	case "unix":
		if f := c.Open[e.Address]; f != nil {
			return inheritUnix(f, e.Address, c.Groups)
		}
		return listenUnix(ctx, e.Address, c.Groups)
	case "vsock":
		return listenVsock(e.Address)
	case "tcp":
		if c.TLS == nil {
			return nil, errors.New("a TCP listener requires mutual TLS")
		}
		l, err := (&net.ListenConfig{}).Listen(ctx, "tcp", e.Address)
		if err != nil {
			return nil, err
		}
		return tls.NewListener(l, c.TLS), nil
	}
	return nil, fmt.Errorf("unknown network %q", e.Network)
}

// identifiedConn is a connection whose peer the kernel has identified.
type identifiedConn struct {
	net.Conn
	peer Principal
	// wasReset is set once a read has shown that the peer closed the connection with unread data.
	wasReset atomic.Bool
}

func (v *identifiedConn) Read(b []byte) (int, error) {
	n, err := v.Conn.Read(b)
	if errors.Is(err, syscall.ECONNRESET) {
		v.wasReset.Store(true)
	}
	return n, err
}

// NetConn returns the connection below, as that of TLS does.
func (v *identifiedConn) NetConn() net.Conn { return v.Conn }

// CloseWrite closes the sending side of the connection.
func (v *identifiedConn) CloseWrite() error {
	if c, ok := v.Conn.(interface{ CloseWrite() error }); ok {
		return c.CloseWrite()
	}
	return errors.ErrUnsupported
}
