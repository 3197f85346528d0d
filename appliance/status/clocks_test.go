package status

import (
	"context"
	"log/slog"
	"net"
	"testing"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/wire/control"
	"skep/appliance/wire/control/controltest"
	"skep/pki"
)

// serveControl is a manager with these routes, on the loopback device.
func serveControl(t *testing.T, id *control.Identity, routes ...control.Route) swarm.Peer {
	t.Helper()
	p, err := control.New(control.Config{
		Identity: func() *control.Identity { return id }, Authorize: func(pki.Node, bool) control.Class { return control.Worker },
		Routes: routes, Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		t.Fatal(err)
	}
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- p.Serve(ctx, ln) }() // waited for at the end
	t.Cleanup(func() {
		cancel()
		if err := <-done; err != nil {
			t.Errorf("Serve: %v", err)
		}
	})
	return swarm.Peer{NodeID: id.NodeID, Addr: ln.Addr().String()}
}

func TestMayRest_OnlyWhileClocksAgree(t *testing.T) {
	type ahead = map[string]time.Duration
	for name, tt := range map[string]struct {
		ahead          ahead
		since, byClock time.Duration
		want           bool
	}{
		"they agree":             {ahead{"m1": time.Second, "m2": -time.Second}, 9 * time.Minute, 9 * time.Minute, true},
		"one manager is away":    {ahead{"m2": 0}, time.Minute, time.Minute, true},
		"long ago":               {ahead{"m1": 0}, 10 * time.Minute, 10 * time.Minute, false},
		"one differs":            {ahead{"m1": 0, "m2": -3 * time.Second}, time.Minute, time.Minute, false},
		"the clock was set back": {ahead{"m1": 0}, time.Minute, -time.Hour, false},
		"the clock was set on":   {ahead{"m1": 0}, time.Minute, time.Hour, false},
		"never compared":         {nil, 0, 0, false},
		"in another swarm":       {ahead{"m9": 0}, time.Minute, time.Minute, false},
	} {
		if got := mayRest(tt.ahead, []swarm.Peer{{Addr: "m1"}, {Addr: "m2"}}, tt.since, tt.byClock); got != tt.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}

func TestCompareClocks(t *testing.T) {
	s := controltest.NewSwarm(t, "c")
	route := func(h func(context.Context, pki.Node, *clock) (*clock, error)) control.Route {
		return control.Route{For: []control.Class{control.Worker}, Pattern: "POST /clock", Handler: control.Handle(h)}
	}
	ahead := func(by time.Duration) control.Route {
		return route(func(context.Context, pki.Node, *clock) (*clock, error) {
			return &clock{time.Now().Add(by).UnixNano()}, nil
		})
	}
	want := map[string]time.Duration{}
	var all []swarm.Peer
	for _, m := range []struct {
		id    string
		ahead time.Duration
		route control.Route
	}{{"same", 0, route(answerClock)}, {"ahead", time.Hour, ahead(time.Hour)}, {"behind", -time.Hour, ahead(-time.Hour)}} {
		at := serveControl(t, s.Manager(t, m.id, 1), m.route)
		all, want[at.Addr] = append(all, at), m.ahead
	}
	all = append(all, serveControl(t, s.Manager(t, "old", 1)), swarm.Peer{NodeID: "self", Addr: all[1].Addr})

	self := s.Worker(t, "self", 1)
	d := control.NewDialer(control.DialerConfig{Identity: func() *control.Identity { return self }, Logger: slog.New(slog.DiscardHandler)})
	defer d.Close()
	got := compareClocks(t.Context(), d, "self", all)
	if len(got) != len(want) {
		t.Errorf("got %v, want %v", got, want)
	}
	for addr, by := range want {
		if off, ok := got[addr]; !ok || (off-by).Abs() > clockTimeout {
			t.Errorf("manager %s: its clock is %s ahead, want %s", addr, off, by)
		}
	}
}
