package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"runtime"
	"sync"
	"syscall"

	"github.com/vishvananda/netns"
)

// listenOnFreePort listens on the first free loopback port from first upwards.
func listenOnFreePort(ctx context.Context, first int) (net.Listener, error) {
	for port := first; port <= 65535; port++ {
		l, err := new(net.ListenConfig).Listen(ctx, "tcp", fmt.Sprint("127.0.0.1:", port))
		if !errors.Is(err, syscall.EADDRINUSE) {
			return l, err
		}
	}
	return nil, fmt.Errorf("no port from %d upwards is free: set DEMO_PORT to a lower one", first)
}

// listenForUser creates a Unix socket that only one user and root can open, because the API gives root access.
func listenForUser(ctx context.Context, path string, uid int) (net.Listener, error) {
	syscall.Umask(0o177)
	defer syscall.Umask(0o022)
	l, err := new(net.ListenConfig).Listen(ctx, "unix", path)
	if err != nil {
		return nil, err
	}
	return l, os.Chown(path, uid, -1)
}

// relay forwards connections to an address in another network namespace, until l is closed.
// Unlike a route or NAT, this needs nothing from the host's firewall.
func relay(ctx context.Context, l net.Listener, ns netns.NsHandle, network, address string) {
	for {
		client, err := l.Accept()
		if err != nil {
			return
		}
		go func() {
			defer client.Close()
			runtime.LockOSThread() // never unlocked, so no other goroutine runs in ns
			if netns.Set(ns) != nil {
				return
			}
			server, err := new(net.Dialer).DialContext(ctx, network, address)
			if err != nil {
				return // the client sees a closed connection
			}
			defer server.Close()
			var upload sync.WaitGroup
			upload.Go(func() { forward(server, client) })
			forward(client, server)
			upload.Wait()
		}()
	}
}

// forward copies one direction, and closes only that one: docker exec reads output after its input has ended.
func forward(to, from net.Conn) {
	_, _ = io.Copy(to, from)
	_ = to.(interface{ CloseWrite() error }).CloseWrite()
}

// checkSite requests the site from the host's network. The transport dials on another thread, which is still there.
func checkSite(ctx context.Context, site net.Addr) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+site.String(), nil)
	if err != nil {
		return err
	}
	response, err := (&http.Client{Timeout: stepTimeout}).Do(request)
	if err != nil {
		return fmt.Errorf("request the site from the host: %w", err)
	}
	return response.Body.Close()
}
