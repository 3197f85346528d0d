package tasks

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/jsonstream"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/api/types/registry"
	"github.com/moby/moby/api/types/swarm"

	"skep/exec/images/transfer"
	registries "skep/exec/registry"
	"skep/exec/taskerr"
	"skep/store/httpspec"
	"skep/store/labelspec"
	"skep/store/needs"
	"skep/store/object"
	"skep/store/object/ready"
)

// box is a container that runs in this process, as far as sockets tell.
type box struct {
	Containers
	state  container.State
	config container.Config
	// health, if not nil, is what its checks say; it ends when it is stopped.
	health func() container.HealthStatus
}

func (b *box) Inspect(context.Context, string, bool) (container.InspectResponse, error) {
	state := b.state
	if b.health != nil {
		state.Health = &container.Health{Status: b.health()}
	}
	return container.InspectResponse{ID: "box", State: &state, Config: &b.config}, nil
}

func (b *box) Stop(context.Context, string, string, *time.Duration) error {
	b.state.Running, b.state.Status, b.state.ExitCode = false, container.StateExited, 143
	return nil
}

// shelf has an image, whole or not.
type shelf struct {
	whole  bool
	fails  error
	pulled int
	// registry is set if the tag came from there. status is what the pull prints.
	registry bool
	status   string
}

func (s *shelf) FromRegistry(string) bool { return s.registry }

func (s *shelf) Complete(string) bool { return s.whole }

func (s *shelf) Pull(_ context.Context, _, _ string, _ *registry.AuthConfig, progress func(jsonstream.Message)) error {
	progress(jsonstream.Message{Status: s.status})
	s.pulled++
	return s.fails
}

func TestPull_OnlyWhatIsNotWhole(t *testing.T) {
	away := errors.New("no answer")
	pinned := "app@sha256:" + strings.Repeat("ab", 32)
	for _, tt := range []struct {
		ref    string
		shelf  shelf
		pulled int
		err    error
	}{
		{pinned, shelf{whole: true}, 0, nil},
		{strings.TrimPrefix(pinned, "app@"), shelf{whole: true}, 0, nil},
		{pinned, shelf{}, 1, nil},
		{pinned, shelf{fails: away}, 1, away},
		{"app:1", shelf{whole: true}, 1, nil},
		{"app:1", shelf{whole: true, fails: away}, 1, nil},
		{"app:1", shelf{fails: away}, 1, away},
	} {
		c := controller(t, &box{}, 80)
		c.x.Images = &tt.shelf
		if _, err := c.pull(t.Context(), tt.ref, nil); !errors.Is(err, tt.err) || tt.shelf.pulled != tt.pulled {
			t.Errorf("%s, %+v: pulled %d times, %v", tt.ref, tt.shelf, tt.shelf.pulled, err)
		}
	}
}

func TestPull_DoubtsOnlyATagThatItsRegistryDidNotConfirm(t *testing.T) {
	away := errors.New("no answer")
	for name, tt := range map[string]struct {
		shelf shelf
		want  string
	}{
		"confirmed":         {shelf{whole: true, registry: true, status: "Status: Image is up to date"}, ""},
		"the node's copy":   {shelf{whole: true, registry: true, fails: away}, "image app:1 could not be pulled: no answer"},
		"from another node": {shelf{registry: true, status: "Warning: no answer"}, "no answer"},
		"built or loaded":   {shelf{whole: true, fails: away}, ""},
	} {
		c := controller(t, &box{}, 80)
		c.x.Images = &tt.shelf
		if doubt, err := c.pull(t.Context(), "app:1", nil); err != nil || doubt != tt.want {
			t.Errorf("%s: %q, %v", name, doubt, err)
		}
	}
}

func TestPull_SaysWhatToDoIfNoNodeHasTheImage(t *testing.T) {
	denied := errors.New("pull access denied")
	nowhere := errors.Join(denied, transfer.ErrOnNoNode)
	pinned := "app:1@sha256:" + strings.Repeat("ab", 32)
	for _, tt := range []struct {
		ref   string
		fails error
		want  string
	}{
		{pinned, nowhere, "^No such image: app:1@.*: no reachable node has it. If it was built or loaded .* update --image app:1 .*: pull access denied"},
		{"app:1", nowhere, "(?s)^No such image: app:1: pull access denied.*no reachable node has it. If it was built or loaded"},
		{pinned, denied, "^No such image: app:1@[^ ]*: pull access denied$"},
	} {
		c := controller(t, &box{}, 80)
		c.x.Images = &shelf{fails: tt.fails}
		if _, err := c.pull(t.Context(), tt.ref, nil); !errors.Is(err, denied) || !regexp.MustCompile(tt.want).MatchString(err.Error()) {
			t.Errorf("%s: %v, want %s", tt.ref, err, tt.want)
		}
	}
}

func TestPull_SaysThatAnIDNeedsAName(t *testing.T) {
	id := strings.Repeat("ab", 32)
	for ref, fails := range map[string]error{id: errors.New("invalid repository name"), id[:12]: errors.Join(registries.ErrImageID, transfer.ErrOnNoNode)} {
		c := controller(t, &box{}, 80)
		c.x.Images = &shelf{fails: fails}
		if _, err := c.pull(t.Context(), ref, nil); !strings.HasPrefix(fmt.Sprint(err), "No such image: "+ref+": this node does not have it") {
			t.Errorf("%s: %v", ref, err)
		}
	}
}

func TestPull_WaitsAWhileForANodeThatStopsSending(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, images := controller(t, &box{}, 80), &shelf{}
		c.x.Images = images
		for i, fails := range []error{transfer.ErrInterrupted, transfer.ErrOnNoNode, transfer.ErrInterrupted} {
			images.fails = fails
			if _, err := c.pull(t.Context(), "app:1", nil); err == nil || errors.Is(err, taskerr.ErrTemporary) != (i < 2) {
				t.Errorf("try %d: %v", i, err)
			}
			time.Sleep(senderGrace / 2)
		}
	})
}

// controller is that of a task that publishes a port in the routing mesh.
func controller(t *testing.T, b *box, port uint32) *Controller {
	t.Helper()
	b.state.Running, b.state.Status, b.state.Pid = true, container.StateRunning, os.Getpid()
	a := assignment()
	a.Task.Ports = []swarm.PortConfig{{Protocol: "tcp", TargetPort: port, PublishedPort: 8080, PublishMode: swarm.PortConfigPublishModeIngress}}
	x := &Executor{Containers: b, Logger: slog.New(slog.NewTextHandler(t.Output(), nil))}
	c, err := x.Controller(a)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// socket listens on a port of its own until the test ends.
func socket(t *testing.T) (port uint32, stop func()) {
	t.Helper()
	l, err := net.Listen("tcp", ":0")
	if err != nil {
		t.Fatal(err)
	}
	stop = func() { _ = l.Close() }
	t.Cleanup(stop)
	return uint32(l.Addr().(*net.TCPAddr).Port), stop
}

func TestStart_WaitsUntilTheTaskListens(t *testing.T) {
	needs.Slow(t)
	open, _ := socket(t)
	closed, stop := socket(t)
	stop()
	hasHealthcheck := container.Config{Healthcheck: &container.HealthConfig{Test: []string{"CMD", "true"}}}
	for _, tt := range []struct {
		name string
		box  *box
		port uint32
		want time.Duration
	}{
		{"it listens", &box{}, open, 0},
		{"it never listens", &box{}, closed, 10 * time.Second},
		{"it is healthy, whatever it listens on", &box{config: hasHealthcheck, state: container.State{Health: &container.Health{Status: container.Healthy}}}, closed, 0},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := controller(t, tt.box, tt.port)
				began := time.Now()
				if err := start(t, c); !runs(err) || time.Since(began) != tt.want {
					t.Errorf("after %v: %v; want %v", time.Since(began), err, tt.want)
				}
				c = controller(t, tt.box, tt.port)
				c.a.Task.Ports[0].PublishMode = swarm.PortConfigPublishModeHost
				began = time.Now()
				if err := start(t, c); !runs(err) || time.Since(began) != tt.want {
					t.Errorf("on its node's port, after %v: %v; want %v", time.Since(began), err, tt.want)
				}
			})
		})
	}
}

// start starts a task as the agent does, which goes on after the task has said that it waits for its ports.
func start(t *testing.T, c *Controller) error {
	t.Helper()
	began := time.Now()
	err := c.Start(t.Context())
	if _, waits := errors.AsType[*ready.StartingError](err); waits != (time.Since(began) >= nameAfter) || time.Since(began) > time.Second {
		t.Errorf("after %v: %v", time.Since(began), err)
	} else if waits {
		return c.Start(t.Context())
	}
	return err
}

func runs(err error) bool {
	_, news := errors.AsType[*ready.RunningError](err)
	return err == nil || news
}

func TestStart_WaitsWithoutALimitForWhatIsNeeded(t *testing.T) {
	needs.Slow(t)
	open, _ := socket(t)
	closed, stop := socket(t)
	stop()
	o, c := uint16(open), uint16(closed)
	healthy := &box{config: container.Config{Healthcheck: &container.HealthConfig{Test: []string{"CMD", "true"}}}}
	healthy.health = func() container.HealthStatus { return container.Healthy }
	const waits = "not on port"
	for name, tt := range map[string]struct {
		box       *box
		published uint32
		routed    []uint16
		await     *object.Await
		want      string
	}{
		"a port that nothing has served":           {&box{}, closed, nil, nil, object.ServesNoPorts.Message()},
		"its predecessor has":                      {&box{}, closed, nil, &object.Await{TCP: []uint16{c}}, waits},
		"it has served another":                    {&box{}, closed, nil, &object.Await{TCP: []uint16{o}}, object.ServesNoPorts.Message()},
		"a route":                                  {&box{}, open, []uint16{c}, nil, waits},
		"a health check vouches for a port":        {healthy, closed, nil, &object.Await{TCP: []uint16{c}}, "<nil>"},
		"but not for a route that has been served": {healthy, open, []uint16{c}, &object.Await{TCP: []uint16{c}}, waits},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := controller(t, tt.box, tt.published)
			c.a.Revision.Routed, c.a.Task.Await = tt.routed, tt.await
			err := start(t, c)
			if !strings.Contains(fmt.Sprint(err), tt.want) || errors.Is(err, taskerr.ErrTemporary) != (tt.want == waits) {
				t.Errorf("%s: %v", name, err)
			}
		})
	}
}

// A task runs from when it is healthy on; one that never is ends.
func TestStart_WaitsUntilTheTaskIsHealthy(t *testing.T) {
	for _, tt := range []struct {
		then   container.HealthStatus
		failed string
	}{
		{container.Healthy, ""},
		{container.Unhealthy, "task: non-zero exit (143): dockerexec: unhealthy container"},
	} {
		t.Run(string(tt.then), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				open, _ := socket(t)
				began := time.Now()
				b := &box{config: container.Config{Healthcheck: &container.HealthConfig{Test: []string{"CMD", "true"}}}}
				b.health = func() container.HealthStatus {
					if time.Since(began) < time.Minute {
						return container.Starting
					}
					return tt.then
				}
				failed := ""
				if err := controller(t, b, open).Start(t.Context()); err != nil {
					failed = err.Error()
				}
				if took := time.Since(began); took != time.Minute || failed != tt.failed || b.state.Running == (failed != "") {
					t.Errorf("after %v: %q, runs: %v", took, failed, b.state.Running)
				}
			})
		})
	}
}

func TestStart_ATaskThatHasEndedNeverRuns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &box{}
		c := controller(t, b, 1)
		b.state.Running, b.state.Status = false, container.StateExited
		if err := c.Start(t.Context()); !errors.Is(err, taskerr.ErrFinished) {
			t.Errorf("with code 0: %v", err)
		}
		b.state.ExitCode = 1
		if _, failed := errors.AsType[*taskerr.ExitError](c.Start(t.Context())); !failed {
			t.Error("a task that has exited with 1 has not failed")
		}
	})
}

func TestStart_ReturnsWhenTheTaskCompletesBeforeItsFirstHealthCheck(t *testing.T) {
	b := &box{config: container.Config{Healthcheck: &container.HealthConfig{Test: []string{"CMD", "true"}}}}
	c := controller(t, b, 80)
	b.state = container.State{Status: container.StateExited}
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
	defer cancel()
	if err := c.Start(ctx); !errors.Is(err, taskerr.ErrFinished) {
		t.Error(err)
	}
}

func TestStart_LeavesATaskRunningWhoseHealthIsOnlyReported(t *testing.T) {
	for state, want := range map[container.HealthStatus]string{container.Starting: labelspec.Unchecked, container.Unhealthy: labelspec.Unhealthy} {
		synctest.Test(t, func(t *testing.T) {
			b := &box{config: container.Config{Healthcheck: &container.HealthConfig{Test: []string{"CMD", "true"}}}}
			b.health = func() container.HealthStatus { return state }
			c := controller(t, b, 1)
			c.a.Revision.Service.Labels = map[string]string{labelspec.Health: labelspec.HealthReport}
			if news, runs := errors.AsType[*ready.RunningError](c.Start(t.Context())); !runs || news.Trouble != want || !b.state.Running {
				t.Fatalf("%s: got %+v, runs: %t", state, news, b.state.Running)
			}
			if again := c.reportHealth(t.Context(), state); again != nil {
				t.Errorf("%s is news twice: %v", state, again)
			}
			if news, ok := errors.AsType[*ready.RunningError](c.reportHealth(t.Context(), container.Healthy)); !ok || news.Trouble != "" {
				t.Errorf("after %s, health is reported as %+v", state, news)
			}
		})
	}
}

func TestStoppedWithMachine_IsNoSuccessOfAServer(t *testing.T) {
	booted, a := time.Unix(1000, 0), assignment()
	at := func(finished time.Time) *container.State {
		return &container.State{FinishedAt: finished.Format(time.RFC3339Nano)}
	}
	a.Revision.Spec.RestartPolicy = &swarm.RestartPolicy{Condition: swarm.RestartPolicyConditionOnFailure}
	if !stoppedWithMachine(a, at(booted.Add(-time.Minute)), booted) || stoppedWithMachine(a, at(booted.Add(time.Minute)), booted) {
		t.Error("the time of the end does not decide")
	}
	if a.Task.JobIteration = new(swarm.Version); stoppedWithMachine(a, at(booted.Add(-time.Minute)), booted) {
		t.Error("a job would run twice")
	}
}

func TestStart_WaitsForADeclaredPortOnWhichTheOldTaskListened(t *testing.T) {
	const port = 8000
	inImage := network.PortSet{network.MustParsePort("8000/tcp"): {}}
	socketAt := func(number uint16) Sockets { return Sockets{{Number: number, Address: netip.IPv4Unspecified()}} }
	for name, tt := range map[string]struct {
		image         network.PortSet
		expose        string
		old           uint16
		open          Sockets
		isLate, waits bool
	}{
		"of the image":                     {image: inImage, old: port, isLate: true, waits: true},
		"of expose":                        {expose: "53/udp,7990-8010", old: port, isLate: true, waits: true},
		"it is open":                       {image: inImage, old: port, open: socketAt(port)},
		"the old task never opened it":     {image: inImage, old: 9100},
		"it is not declared":               {old: port},
		"another port comes first":         {image: inImage, old: port, open: socketAt(9000), waits: true},
		"the program has moved to another": {image: inImage, old: port, open: socketAt(9000), isLate: true},
		"to a high port of its image":      {image: network.PortSet{network.MustParsePort("8000"): {}, network.MustParsePort("50051"): {}}, old: port, open: socketAt(50051), isLate: true},
		"a random port is no move":         {image: inImage, old: port, open: socketAt(40000), isLate: true, waits: true},
	} {
		a := assignment()
		a.Task.Await = &object.Await{TCP: []uint16{tt.old}}
		a.Revision.Service.Labels = map[string]string{labelspec.Expose: tt.expose}
		d := demandsOf(a, false, tt.image)
		if lacks := d.lacksExposed(tt.open, tt.isLate); (lacks != "") != tt.waits {
			t.Errorf("%s: %q", name, lacks)
		}
	}
}

func TestMayMigrate_NeedsAProgramThatListensNowhereAndHasData(t *testing.T) {
	const port = 8000
	loopback := netip.MustParseAddr("127.0.0.1")
	for name, tt := range map[string]struct {
		mounts             []mount.Mount
		open               Sockets
		isConnected, wants bool
	}{
		"a volume":               {mounts: []mount.Mount{{Type: mount.TypeVolume}}, wants: true},
		"a connection":           {isConnected: true, wants: true},
		"only the resolver":      {isConnected: true, open: Sockets{{Number: 53, Address: loopback}}, wants: true},
		"nothing to write to":    {mounts: []mount.Mount{{Type: mount.TypeBind, ReadOnly: true}, {Type: mount.TypeTmpfs}}},
		"it listens on loopback": {isConnected: true, open: Sockets{{Number: port, Address: loopback}}},
		"or on another port":     {isConnected: true, open: Sockets{{Number: 9000, Address: netip.IPv4Unspecified()}}},
	} {
		a := assignment()
		a.Revision.Spec.ContainerSpec.Mounts = tt.mounts
		d := demandsOf(a, false, nil)
		d.ports = []ServedPort{{Number: port}}
		if got := d.mayMigrate(tt.open, tt.isConnected); got != tt.wants {
			t.Errorf("%s: got %t", name, got)
		}
	}
}

func TestLacksAccept_UntilTheProgramTakesAConnection(t *testing.T) {
	listener, err := net.Listen("tcp", ":0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	port := uint16(listener.Addr().(*net.TCPAddr).Port)
	here := ServingContainer{PID: os.Getpid(), Within: func(_ string, f func() error) error { return f() }}
	open := Sockets{{Number: port, Address: netip.IPv6Unspecified()}}
	d := demands{exposed: []ServedPort{{Number: port}}}
	var heard hearing
	if lacks := heard.lacksAccept(t.Context(), here, &d, open); lacks != "" {
		t.Errorf("without an old task: %s", lacks)
	}
	d.before = []uint16{port}
	for range 2 { // the second look must not connect again
		if heard.lacksAccept(t.Context(), here, &d, open) == "" {
			t.Fatal("it passes before it has accepted")
		}
	}
	conn, err := listener.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	visitor, err := net.Dial("tcp", conn.LocalAddr().String()) // a busy server always has a queue
	if err != nil {
		t.Fatal(err)
	}
	defer visitor.Close()
	if lacks := heard.lacksAccept(t.Context(), here, &d, open); lacks != "" {
		t.Errorf("after it has accepted: %s", lacks)
	}
}

func TestAccepting_LeavesOutAServerThatHasOnlyOpenedItsPort(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	open := Sockets{{Number: uint16(listener.Addr().(*net.TCPAddr).Port)}}
	check, err := net.Dial("tcp", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer check.Close()
	if got := open.accepting(os.Getpid()); len(got) != 0 {
		t.Errorf("before it has accepted: %v", got)
	}
	conn, err := listener.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if got := open.accepting(os.Getpid()); len(got) != 1 {
		t.Errorf("after it has accepted: %v", got)
	}
}

func TestProbes_CoverEachRoute(t *testing.T) {
	d := demands{routed: []ServedPort{{Number: 80}}}
	shop := httpspec.Route{Hosts: []string{"shop.test"}, Path: "/", Port: 80}
	admin := httpspec.Route{Hosts: []string{"shop.test"}, Path: "/admin", Port: 80}
	if got := d.probesOf([]httpspec.Route{shop, admin, shop}); len(got) != 2 || got[1].Path != "/admin" {
		t.Errorf("got %v", got)
	}
}
