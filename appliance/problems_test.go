package appliance

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/api/types/swarm"
	"github.com/opencontainers/cgroups"
	"golang.org/x/sys/unix"

	"skep/admin/problems"
	"skep/appliance/wire/control"
	"skep/appliance/wire/control/controltest"
	"skep/pki"
	"skep/pki/identity"
)

func TestNoCgroups(t *testing.T) {
	group := []cgroups.Mount{{Mountpoint: "/sys/fs/cgroup/pids"}}
	for _, tt := range []struct {
		name string
		fs   unix.Statfs_t
		err  error
		v1   []cgroups.Mount
		want string // empty: containers can run
	}{
		{"the second version", unix.Statfs_t{Type: unix.CGROUP2_SUPER_MAGIC}, nil, nil, ""},
		{"that cannot be written", unix.Statfs_t{Type: unix.CGROUP2_SUPER_MAGIC, Flags: unix.ST_RDONLY}, nil, nil, "/groups is mounted read-only"},
		{"the first version", unix.Statfs_t{Type: unix.TMPFS_MAGIC}, nil, group, ""},
		{"an empty directory", unix.Statfs_t{Type: unix.SYSFS_MAGIC}, nil, nil, "no control groups are mounted on /groups"},
		{"no directory", unix.Statfs_t{}, unix.ENOENT, group, "/groups: no such file or directory"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			stat := func(path string, fs *unix.Statfs_t) error {
				if path != "/groups" {
					t.Errorf("looks at %s", path)
				}
				*fs = tt.fs
				return tt.err
			}
			got := noCgroups("/groups", stat, func(bool) ([]cgroups.Mount, error) { return tt.v1, nil })
			if got != tt.want {
				t.Errorf("got %q, want %q", got, tt.want)
			}
		})
	}
	broken := func(bool) ([]cgroups.Mount, error) { return nil, errors.New("no") }
	if got := noCgroups(t.TempDir(), unix.Statfs, broken); !strings.HasPrefix(got, "no control groups are mounted on ") {
		t.Errorf("a usual directory: got %q", got)
	}
}

// What a node keeps of its certificate is what the problem is found in, also when it
// has ended.
func TestCertificateOf(t *testing.T) {
	const day = 24 * time.Hour
	root, err := pki.NewRoot(time.Now())
	if err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct {
		name string
		age  time.Duration
		want string // the beginning of a problem; empty if there is none
	}{
		{"new", 0, ""},
		{"due", 70 * day, ""}, // managers have until the 76th day
		{"forgotten", 80 * day, "no manager has replaced this node's certificate"},
		{"ended", 91 * day, "this node's certificate ended on "},
	} {
		t.Run(tt.name, func(t *testing.T) {
			s := identity.State{Roots: root.PEM()}
			s.Certificate, s.Key, err = root.Enroll(pki.Node{ID: "n", Cluster: "c", Role: pki.Worker, Generation: 1}, time.Now().Add(-tt.age), 90*day)
			if err != nil {
				t.Fatal(err)
			}
			var found []string
			for _, p := range problems.Find(problems.Facts{Now: time.Now(), Machine: problems.Machine{Certificate: certificateOf(s)}}) {
				if strings.Contains(p.What, "certificate") {
					found = append(found, p.What)
				}
			}
			if got := strings.Join(found, "; "); !strings.HasPrefix(got, tt.want) || tt.want == "" && got != "" {
				t.Errorf("found %q, want %q", got, tt.want)
			}
		})
	}
	if certificateOf(identity.State{}) != nil {
		t.Error("a node without a certificate has one")
	}
}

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
