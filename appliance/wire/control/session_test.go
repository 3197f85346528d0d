package control_test

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/containerd/errdefs"

	"skep/appliance/wire"
	"skep/appliance/wire/control"
	"skep/appliance/wire/control/controltest"
	"skep/pki"
)

func echoSession(_ context.Context, conn net.Conn, _ pki.Node) error {
	_, err := io.Copy(conn, conn)
	return err
}

// sessionStream is the route for sessions in HTTP/2.
func sessionStream(s *control.Sessions) control.Route {
	return control.Route{For: members(), Pattern: "POST " + control.SessionPath, Handler: control.Stream(
		func(ctx context.Context, from pki.Node, _ *http.Request, conn net.Conn) error {
			if other := s.Redirect(); other != nil {
				return other
			}
			return s.Serve(ctx, conn, from)
		})}
}

// bothManagers runs a test with a manager of this version, and with one that has only HTTP/2.
func bothManagers(t *testing.T, s *control.Sessions, test func(*testing.T, *world)) {
	t.Helper()
	for _, protocol := range protocols() {
		t.Run(protocol, func(t *testing.T) { test(t, newSessionWorld(t, protocol, s)) })
	}
}

func protocols() []string { return []string{"own connection", "HTTP/2"} }

func newSessionWorld(t *testing.T, protocol string, s *control.Sessions) (w *world) {
	t.Helper()
	if protocol == "HTTP/2" {
		w = newWorldWith(t, nil, sessionStream(s))
	} else {
		w = newWorldWith(t, s)
	}
	w.book.set("w1", pki.Worker, 0)
	return w
}

func leading(serve func(context.Context, net.Conn, pki.Node) error) *control.Sessions {
	return &control.Sessions{Redirect: func() *control.NotLeader { return nil }, Serve: serve}
}

func begin(t *testing.T, w *world, id *control.Identity) net.Conn {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel() // which must not end the session
	c, err := dialer(t, id).Session(ctx, w.peer)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	return c
}

func TestSession_IsOfTheCertificatesNodeAndEndsWithItsHandler(t *testing.T) {
	bothManagers(t, leading(func(_ context.Context, conn net.Conn, from pki.Node) error {
		_, err := io.WriteString(conn, from.ID)
		return err
	}), func(t *testing.T, w *world) {
		t.Helper()
		if got, err := io.ReadAll(begin(t, w, w.Worker(t, "w1", 1))); string(got) != "w1" || err != nil {
			t.Errorf("got %q, %v", got, err)
		}
	})
}

func TestSession_LeavesNoConnection(t *testing.T) {
	bothManagers(t, leading(echoSession), func(t *testing.T, w *world) {
		t.Helper()
		c := begin(t, w, w.Worker(t, "w1", 1))
		lives(t, "session", c)
		_ = c.Close()
		until(t, "the connection is closed", func() bool { return w.port.Connections() == 0 })
	})
}

func TestSession_NamesTheLeader(t *testing.T) {
	for _, leader := range []wire.Peer{{}, {NodeID: "m2", Addr: "10.0.0.2:2377"}} {
		follower := &control.Sessions{Redirect: func() *control.NotLeader { return &control.NotLeader{Leader: leader} }}
		bothManagers(t, follower, func(t *testing.T, w *world) {
			t.Helper()
			_, err := dialer(t, w.Worker(t, "w1", 1)).Session(t.Context(), w.peer)
			if e, ok := errors.AsType[*control.NotLeader](err); !ok || e.Leader != leader {
				t.Errorf("got %v, want the leader %v", err, leader)
			}
			until(t, "the connection is closed", func() bool { return w.port.Connections() == 0 })
		})
	}
}

func TestSession_EndsWhenItsNodeMayHaveNone(t *testing.T) {
	for _, protocol := range protocols() {
		t.Run(protocol, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				inMemory(t)
				w := newSessionWorld(t, protocol, leading(echoSession))
				c := begin(t, w, w.Worker(t, "w1", 1))
				lives(t, "session", c)
				w.book.remove("w1")
				w.port.Reauthorize()
				dies(t, "session", c)
				if _, err := dialer(t, w.Worker(t, "w1", 1)).Session(t.Context(), w.peer); !errdefs.IsPermissionDenied(err) {
					t.Errorf("the next session: %v", err)
				}
			})
		})
	}
}

func TestSession_EndsWithItsCertificate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		inMemory(t)
		w := newWorld(t)
		w.book.set("w1", pki.Worker, 0)
		id := w.Identity(t, "w1", pki.Worker, 3, time.Hour-2*time.Second, time.Hour)
		c := begin(t, w, id)
		lives(t, "session before the certificate's end", c)
		_ = c.SetReadDeadline(time.Now().Add(5 * time.Second))
		if _, err := c.Read(make([]byte, 1)); err == nil || isTimeout(err) {
			t.Errorf("session after the certificate's end: %v", err)
		}
	})
}

// A node enrols again after this error.
func TestSession_HeedsItsContext(t *testing.T) {
	w := newWorld(t)
	ln, err := tls.Listen("tcp", "127.0.0.1:0", &tls.Config{NextProtos: []string{"skep-session/1"}, Certificates: []tls.Certificate{w.self.Certificate}})
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	ctx, cancel := context.WithCancel(t.Context())
	go func() { // a manager that takes the hello and is silent; it ends with the connection
		defer cancel()
		if conn, err := ln.Accept(); err == nil {
			defer conn.Close()
			_, _ = conn.Read(make([]byte, 1))
			cancel()
			_, _ = io.Copy(io.Discard, conn)
		}
	}()
	d := dialer(t, w.Worker(t, "w1", 1))
	err = soon(t, "Session", func() error {
		_, err := d.Session(ctx, wire.Peer{Addr: ln.Addr().String()})
		return err
	})
	if !errors.Is(err, context.Canceled) {
		t.Errorf("got %v", err)
	}
}

func TestSession_HasTheKernelProbeASilentManager(t *testing.T) {
	w := newWorld(t)
	var socket syscall.RawConn
	dial := &net.Dialer{Control: func(_, _ string, c syscall.RawConn) error {
		socket = c
		return nil
	}}
	d := control.NewDialer(control.DialerConfig{Identity: w.present.Load, Dial: dial.DialContext})
	defer d.Close()
	_, err := d.Session(t.Context(), w.peer)
	if err != nil {
		t.Fatal(err)
	}
	var got [3]int
	err = socket.Control(func(fd uintptr) {
		for i, option := range []int{syscall.TCP_KEEPIDLE, syscall.TCP_KEEPINTVL, syscall.TCP_KEEPCNT} {
			got[i], _ = syscall.GetsockoptInt(int(fd), syscall.IPPROTO_TCP, option) // 0 after an error
		}
	})
	if seconds := got[0] + got[1]*got[2]; err != nil || seconds != 11 {
		t.Errorf("a lost manager is noticed after %d s, want 11: %v", seconds, err)
	}
}

// pipes is a listener for connections in memory.
type pipes struct {
	conns chan net.Conn
	done  <-chan struct{}
}

func (p pipes) dial(context.Context, string, string) (net.Conn, error) {
	here, there := net.Pipe()
	p.conns <- there
	return here, nil
}

func (p pipes) Accept() (net.Conn, error) {
	select {
	case c := <-p.conns:
		return c, nil
	case <-p.done:
		return nil, net.ErrClosed
	}
}

func (pipes) Close() error   { return nil }
func (pipes) Addr() net.Addr { return nil }

// Workers make a request every few minutes. A connection for these would take more of the leader's
// memory than their sessions.
func TestDialer_KeepsOnlyTheSessionsConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := controltest.NewSwarm(t, "swarm")
		manager, worker := s.Manager(t, "m1", 1), s.Worker(t, "w1", 1)
		port, err := control.New(control.Config{
			Identity: func() *control.Identity { return manager }, Authorize: func(pki.Node, bool) control.Class { return control.Worker },
			Routes:   []control.Route{{For: members(), Pattern: "POST /echo", Handler: control.Handle(echo)}},
			Sessions: leading(echoSession), Logger: slog.New(slog.DiscardHandler),
		})
		if err != nil {
			t.Fatal(err)
		}
		ln, at := pipes{make(chan net.Conn), t.Context().Done()}, wire.Peer{Addr: "m1"}
		go func() { _ = port.Serve(t.Context(), ln) }() // the bubble waits for it
		d := control.NewDialer(control.DialerConfig{Identity: func() *control.Identity { return worker }, Dial: ln.dial})
		defer d.Close()
		session, err := d.Session(t.Context(), at)
		if err != nil {
			t.Fatal(err)
		}
		for range 2 {
			if _, err := control.Call[ask, reply](t.Context(), d, at, "/echo", &ask{}); err != nil {
				t.Fatal(err)
			}
			for _, want := range []int{2, 1} {
				if time.Sleep(1500 * time.Millisecond); port.Connections() != want {
					t.Errorf("%d connections, want %d", port.Connections(), want)
				}
			}
		}
		lives(t, "session", session)
	})
}
