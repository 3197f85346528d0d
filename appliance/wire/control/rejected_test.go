package control_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"runtime"
	"syscall"
	"testing"

	"skep/appliance/wire/control"
	"skep/appliance/wire/control/controltest"
)

// overtaken is a connection whose writes after the TLS handshake come when the other side has
// already answered, and then end in err.
type overtaken struct {
	*net.TCPConn
	writes int
	err    error
}

func (c *overtaken) Write(b []byte) (int, error) {
	const handshake = 2
	if c.writes++; c.writes <= handshake {
		return c.TCPConn.Write(b)
	}
	if raw, err := c.SyscallConn(); err == nil && c.writes == handshake+1 {
		_ = raw.Read(func(fd uintptr) bool {
			_, _, err := syscall.Recvfrom(int(fd), make([]byte, 1), syscall.MSG_PEEK)
			return err == nil
		})
	}
	if c.err != nil {
		return 0, c.err
	}
	runtime.Gosched()
	return len(b), nil
}

func TestRejected_WhateverTheClientMeetsFirst(t *testing.T) {
	bothManagers(t, leading(echoSession), func(t *testing.T, w *world) {
		t.Helper()
		ofOldRoot := controltest.NewSwarm(t, w.Cluster).Worker(t, "w1", 1)
		ofOldRoot.Roots = w.self.Roots
		for i := range 24 {
			writeErr := []error{nil, syscall.EPIPE, syscall.ECONNRESET}[i%3]
			d := control.NewDialer(control.DialerConfig{
				Identity: func() *control.Identity { return ofOldRoot }, Logger: logger(t),
				Dial: func(ctx context.Context, network, addr string) (net.Conn, error) {
					conn, err := new(net.Dialer).DialContext(ctx, network, addr)
					if err != nil {
						return nil, err
					}
					return &overtaken{TCPConn: conn.(*net.TCPConn), err: writeErr}, nil
				},
			})
			t.Cleanup(d.Close)
			if _, err := d.Session(t.Context(), w.peer); !control.Rejected(err) {
				t.Fatalf("a session whose writes end in %v: %v", writeErr, err)
			}
			req := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/any", nil)
			if _, err := d.Do(t.Context(), w.peer, req); !control.Rejected(err) { //nolint:bodyclose // there is none
				t.Fatalf("a request whose writes end in %v: %v", writeErr, err)
			}
		}
	})
}

func TestRejected_AlsoAfterAManagerThatIsDown(t *testing.T) {
	down := fmt.Errorf("m1: %w", &net.OpError{Op: "dial", Err: syscall.ETIMEDOUT})
	refused := fmt.Errorf("m2: %w", &net.OpError{Op: "remote error", Err: errors.New("bad certificate")})
	if !control.Rejected(fmt.Errorf("renew: %w", errors.Join(down, refused))) || control.Rejected(errors.Join(down, down)) {
		t.Error("the order of the managers decides")
	}
}
