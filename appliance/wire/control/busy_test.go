package control_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"testing"
	"time"

	"skep/appliance/wire"
	"skep/appliance/wire/control"
	"skep/pki"
)

// managerHost is where the ports of a world expect another manager.
const managerHost = "127.0.0.2"

func from(ip net.IP) *net.Dialer { return &net.Dialer{LocalAddr: &net.TCPAddr{IP: ip}} }

// busyWorld returns a port, and calls to it by a worker and by a manager. Each keeps its connection.
func busyWorld(t *testing.T) (w *world, worker, manager func(time.Duration) error) {
	t.Helper()
	w = newWorld(t, control.Route{For: members(), Pattern: "POST /echo", Handler: control.Handle(echo)})
	w.book.set("w1", pki.Worker, 0)
	w.book.set("m2", pki.Manager, 0)
	caller := func(id *control.Identity, host string) func(time.Duration) error {
		d := control.NewDialer(control.DialerConfig{Identity: func() *control.Identity { return id }, Dial: from(net.ParseIP(host)).DialContext})
		t.Cleanup(d.Close)
		return func(limit time.Duration) error {
			_, err := control.Call[ask, reply](within(t, limit), d, w.peer, "/echo", &ask{})
			return err
		}
	}
	return w, caller(w.Worker(t, "w1", 1), "127.0.0.1"), caller(w.Manager(t, "m2", 1), managerHost)
}

// takeAll holds all turns, as a load without end would.
func takeAll(t *testing.T, throttle wire.Throttle) (release func()) {
	t.Helper()
	for range cap(throttle) {
		throttle <- struct{}{}
	}
	release = sync.OnceFunc(func() {
		for range cap(throttle) {
			<-throttle
		}
	})
	t.Cleanup(release)
	return release
}

// crowd opens connections from many addresses, and sends a text on each.
func (w *world) crowd(t *testing.T, count int, text string) {
	t.Helper()
	for i := range count {
		conn, err := from(net.IPv4(127, 0, 1, byte(i))).Dial("tcp", w.peer.Addr)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = conn.Close() })
		if _, err := conn.Write([]byte(text)); err != nil {
			t.Fatal(err)
		}
	}
}

func (w *world) awaitWaiting(t *testing.T, count int) {
	t.Helper()
	until(t, fmt.Sprint(count, " handshakes wait"), func() bool { return w.port.Waiting() == count })
}

func TestPort_ReadsFromWorkersInTurns(t *testing.T) {
	w, worker, manager := busyWorld(t)
	if err := worker(time.Minute); err != nil {
		t.Fatal(err)
	}
	release := takeAll(t, w.port.Reads())
	var late error
	for i := 0; i < 100 && late == nil; i++ { // its last turn lasts until there is nothing to read
		late = worker(100 * time.Millisecond)
	}
	if !errors.Is(late, context.DeadlineExceeded) {
		t.Errorf("worker without a turn: %v", late)
	}
	if err := manager(time.Minute); err != nil {
		t.Errorf("manager: %v", err)
	}
	release()
	if err := worker(time.Minute); err != nil {
		t.Errorf("worker with a turn: %v", err)
	}
}

func TestPort_RefusesHandshakesThatWouldWaitLong(t *testing.T) {
	w, connected, manager := busyWorld(t)
	if err := connected(time.Minute); err != nil {
		t.Fatal(err)
	}
	release := takeAll(t, w.port.Handshakes())
	w.crowd(t, control.MaxWaiting, "x")
	w.awaitWaiting(t, control.MaxWaiting)
	late := w.Worker(t, "w1", 1)
	if _, err := late.Identify(t.Context(), w.peer.Addr); err == nil || errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("a further handshake was not refused: %v", err)
	}
	if err := errors.Join(connected(time.Minute), manager(time.Minute)); err != nil {
		t.Errorf("connected worker and new manager: %v", err)
	}
	release()
	w.awaitWaiting(t, 0)
	if _, err := late.Identify(t.Context(), w.peer.Addr); err != nil {
		t.Errorf("after the load: %v", err)
	}
}

func TestPort_HasRoomForManagersAmongSlowHandshakes(t *testing.T) {
	w, worker, manager := busyWorld(t)
	w.crowd(t, 1000, "")
	if err := worker(time.Minute); err != nil {
		t.Errorf("connections that wait for their clients keep a worker out: %v", err)
	}
	w.crowd(t, 24, "")
	if err := manager(time.Minute); err != nil {
		t.Errorf("manager: %v", err)
	}
}

func TestLayer_TakesNoTurns(t *testing.T) {
	m := newTrio(t)
	a, b := m.pair(t, 0, 1)
	for _, p := range m.ports {
		takeAll(t, p.Reads())
	}
	if err := exchange(a, b); err != nil {
		t.Error(err)
	}
}
