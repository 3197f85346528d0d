package migrateapi

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/api/types/system"
	"github.com/moby/moby/api/types/volume"
	"golang.org/x/sys/unix"

	"skep/admin/api"
	"skep/exec/volumes"
)

// fixture is a node beside a stand-in for Docker, whose volume pg has one file.
type fixture struct {
	*API
	t    *testing.T
	root string
	// state is that of Docker's container with the volume.
	state atomic.Value
}

func newFixture(t *testing.T) *fixture {
	t.Helper()
	f := &fixture{t: t, root: t.TempDir()}
	f.state.Store(container.StateExited)
	server := httptest.NewServer(http.HandlerFunc(f.serveDocker))
	t.Cleanup(server.Close)
	store, err := volumes.Open(volumes.Config{Dir: filepath.Join(f.root, "volumes"), Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	f.API = &API{
		Docker: "tcp://" + server.Listener.Addr().String(), Dir: filepath.Join(f.root, "migrate"), Volumes: store,
		Containers: func(context.Context) ([]container.Summary, error) { return nil, nil },
	}
	f.write(f.inDocker("pg"), "old")
	return f
}

func (f *fixture) inDocker(name string) string { return filepath.Join(f.root, "docker", name, "_data") }

func (f *fixture) serveDocker(w http.ResponseWriter, r *http.Request) {
	var reply any
	switch name := path.Base(r.URL.Path); name {
	case "_ping":
	case "info":
		reply = system.Info{Swarm: swarm.Info{NodeID: "n1"}}
	case "json":
		state, _ := f.state.Load().(container.ContainerState)
		reply = []container.Summary{{Names: []string{"/db"}, State: state, Mounts: []container.MountPoint{{Type: mount.TypeVolume, Name: "pg"}}}}
	case "create":
		req, _ := api.Decode[volume.CreateRequest](r)
		_ = os.MkdirAll(f.inDocker(req.Name), 0o755)
	default:
		reply = volume.Volume{Name: name, Driver: "local", Mountpoint: f.inDocker(name)}
	}
	_ = json.NewEncoder(w).Encode(reply)
}

func (f *fixture) write(dir, text string) {
	f.t.Helper()
	_ = os.MkdirAll(dir, 0o755)
	if err := os.WriteFile(filepath.Join(dir, "file"), []byte(text), 0o600); err != nil {
		f.t.Fatal(err)
	}
}

func (f *fixture) want(dir, text string) {
	f.t.Helper()
	if got, err := os.ReadFile(filepath.Join(dir, "file")); string(got) != text {
		f.t.Fatalf("%s has %q (%v), want %q", dir, got, err, text)
	}
}

// step does a step for the volume pg. It must fail with a text, or succeed if that is empty.
func (f *fixture) step(action api.MigrateAction, round, refusal string) {
	f.t.Helper()
	_, err := f.do(f.t.Context(), api.MigrateStep{Action: action, DockerNode: "n1", Volume: "pg", Round: round, Last: round != "live"}, nil)
	if (err == nil) != (refusal == "") || err != nil && !strings.Contains(err.Error(), refusal) {
		f.t.Fatalf("%s in round %s: got %v, want %q", action, round, err, refusal)
	}
}

func TestPlace_TakesOnlyTheLastCopyAndReplacesNothing(t *testing.T) {
	f := newFixture(t)
	f.state.Store(container.StateRunning)
	f.step(api.MigrateCopyIn, "live", "")
	f.step(api.MigrateCopyIn, "r1", "container db is using volume pg")
	f.state.Store(container.StateRemoving)
	f.step(api.MigratePlace, "r1", "the final copy of the volume")
	f.step(api.MigrateCopyIn, "r1", "")
	f.step(api.MigratePlace, "r2", "the final copy of the volume")

	f.write(f.Volumes.Path("pg"), "foreign")
	f.step(api.MigratePlace, "r1", "not empty")
	f.step(api.MigrateCopyIn, "r1", "has a volume of that name")
	f.want(f.Volumes.Path("pg"), "foreign")
}

func TestSwap_KeepsDockersDataAndCanBeRepeated(t *testing.T) {
	f := newFixture(t)
	f.step(api.MigrateCopyIn, "r1", "")
	f.step(api.MigratePlace, "r1", "")
	f.write(f.Volumes.Path("pg"), "new")
	f.step(api.MigratePlace, "r1", "")

	f.step(api.MigrateCopyOut, "r1", "")
	f.step(api.MigrateDrop, "r1", "has not been moved back")
	f.want(f.inDocker("pg"), "old")
	for range 2 {
		f.step(api.MigrateSwap, "r1", "")
		f.step(api.MigrateCopyOut, "r1", "already holds Docker's data")
		f.want(f.inDocker("pg"), "new")
		f.want(f.inDocker("pg.before-r1"), "old")
	}
	f.step(api.MigrateDrop, "r1", "")
}

func TestSteps_TakeNoPathAndNoOtherMachine(t *testing.T) {
	f := newFixture(t)
	for want, step := range map[string]api.MigrateStep{
		`volume "../pg"`:          {Volume: "../pg", Round: "r1", DockerNode: "n1"},
		`round "/.."`:             {Volume: "pg", Round: "/..", DockerNode: "n1"},
		"this machine is node n1": {Volume: "pg", Round: "r1", DockerNode: "n2"},
	} {
		step.Action = api.MigrateCopyIn
		if _, err := f.do(t.Context(), step, nil); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error with %s", err, want)
		}
	}
}

func TestWritten_SeesEveryChangeSinceTheCopyWasPlaced(t *testing.T) {
	for name, change := range map[string]func(dir string) error{
		"a write":   func(dir string) error { return os.WriteFile(filepath.Join(dir, "file"), []byte("new"), 0o600) },
		"a removal": func(dir string) error { return os.Remove(filepath.Join(dir, "file")) },
		"an old time": func(dir string) error {
			return os.Chtimes(filepath.Join(dir, "file"), time.Unix(1, 0), time.Unix(1, 0))
		},
	} {
		f := newFixture(t)
		written := func() bool {
			result, err := f.do(t.Context(), api.MigrateStep{Action: api.MigrateWritten, DockerNode: "n1", Volume: "pg", Round: "r1"}, nil)
			if err != nil {
				t.Fatal(err)
			}
			return result.Written
		}
		f.step(api.MigrateCopyIn, "r1", "")
		f.step(api.MigratePlace, "r1", "")
		if written() {
			t.Fatal("a volume that nobody has touched counts as written")
		}
		awaitTick(t, filepath.Dir(f.staged("pg")))
		if err := change(f.Volumes.Path("pg")); err != nil || !written() {
			t.Errorf("%s is not seen (%v)", name, err)
		}
	}
}

// awaitTick returns when the coarse clock of files has passed the last change of one.
func awaitTick(t *testing.T, file string) {
	t.Helper()
	was, err := os.Stat(file)
	for now := (unix.Timespec{}); err == nil && !time.Unix(now.Unix()).After(was.ModTime()); {
		err = unix.ClockGettime(unix.CLOCK_REALTIME_COARSE, &now)
	}
	if err != nil {
		t.Fatal(err)
	}
}

func TestDiscard_RemovesOneCopyAndNoVolume(t *testing.T) {
	f := newFixture(t)
	f.write(f.staged("other"), "only here")
	f.step(api.MigrateCopyIn, "r1", "")
	f.step(api.MigratePlace, "r1", "")
	if got := fmt.Sprint(f.copies()); got != "[{other  false} {pg n1 true}]" {
		t.Errorf("got the copies %s", got)
	}
	f.step(api.MigrateDiscard, "r1", "")
	f.want(f.Volumes.Path("pg"), "old")
	if got := fmt.Sprint(f.copies()); got != "[{other  false}]" {
		t.Errorf("left are %s", got)
	}
}

func TestProblems_LastUntilTheCommandReportsNone(t *testing.T) {
	f := newFixture(t)
	for _, moves := range [][]api.UnfinishedMove{{{Group: "shop", Next: "skep migrate move shop", Host: "mgr1"}}, nil} {
		if _, err := f.do(t.Context(), api.MigrateStep{Action: api.MigrateReport, Unfinished: moves}, nil); err != nil {
			t.Fatal(err)
		}
		got := Problems(f.Dir)
		if len(got) != len(moves) || len(got) > 0 && !strings.HasPrefix(got[0].Hint, "on mgr1: skep migrate move shop") || len(f.copies()) > 0 {
			t.Errorf("for %v: got %+v", moves, got)
		}
	}
}
