package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/docker/cli/cli/flags"
	"github.com/moby/moby/client"
)

// vsockPort is the port on which nodes listen for their hypervisor.
const vsockPort = "2375"

// guestConn is a connection to a virtual machine.
type guestConn interface {
	io.ReadWriteCloser
	CloseWrite() error
}

// reachGuest makes vsock://CID:PORT usable for docker's client, which does not
// support vsock. It forwards connections from a unix socket that only this user
// can open, until end is called.
func reachGuest(ctx context.Context, opts *flags.ClientOptions) (end func(), err error) {
	var host string
	switch {
	case len(opts.Hosts) > 0:
		host = opts.Hosts[0]
	case opts.Context == "":
		host = os.Getenv(client.EnvOverrideHost)
	}
	guest, ok := strings.CutPrefix(host, "vsock://")
	if !ok || len(opts.Hosts) > 1 {
		return func() {}, nil
	}
	cid, port, err := parseGuest(guest)
	if err != nil {
		return nil, fmt.Errorf("host %s: %w", host, err)
	}
	dir, err := os.MkdirTemp("", "skep-vsock")
	if err != nil {
		return nil, err
	}
	path := filepath.Join(dir, "api")
	l, err := (&net.ListenConfig{}).Listen(ctx, "unix", path)
	if err != nil {
		return nil, errors.Join(err, os.RemoveAll(dir))
	}
	opts.Hosts = []string{"unix://" + path}
	go func() { // until the listener is closed
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			go relay(ctx, c, cid, port)
		}
	}()
	return func() {
		_ = l.Close()
		_ = os.RemoveAll(dir)
	}, nil
}

// parseGuest parses CID:PORT, or the CID alone.
func parseGuest(s string) (cid, port uint32, err error) {
	id, number, ok := strings.Cut(s, ":")
	if !ok {
		number = vsockPort
	}
	c, err := strconv.ParseUint(id, 10, 32)
	if err != nil {
		return 0, 0, fmt.Errorf("%q is not a vsock context ID (CID) of a virtual machine; expected a number as in vsock://3:%s", id, vsockPort)
	}
	p, err := strconv.ParseUint(number, 10, 32)
	if err != nil {
		return 0, 0, fmt.Errorf("%q is not a port; expected a number as in vsock://%s:%s", number, id, vsockPort)
	}
	return uint32(c), uint32(p), nil
}

// relay forwards a client's connection to a virtual machine. If that cannot be
// reached, the reply says why.
func relay(ctx context.Context, c net.Conn, cid, port uint32) {
	defer func() { _ = c.Close() }()
	guest, err := dialGuest(ctx, cid, port)
	if err != nil {
		text := fmt.Sprintf(`{"message": %q}`, fmt.Sprintf("cannot reach the virtual machine %d: %v", cid, err))
		_, _ = fmt.Fprintf(c, "HTTP/1.1 503 Service Unavailable\r\nContent-Type: application/json\r\nContent-Length: %d\r\nConnection: close\r\n\r\n%s", len(text), text)
		return
	}
	defer func() { _ = guest.Close() }()
	done := make(chan struct{})
	go func() {
		_, _ = io.Copy(guest, c)
		_ = guest.CloseWrite()
		close(done)
	}()
	_, _ = io.Copy(c, guest)
	if half, ok := c.(interface{ CloseWrite() error }); ok {
		_ = half.CloseWrite()
	}
	<-done
}
