package containers_test

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"

	"skep/exec/containers"
	"skep/exec/containers/procs"
	"skep/exec/syspaths"
	"skep/exec/taskerr"
	"skep/exec/volumes"
)

var pg = volumes.Ref{ID: "id1", Name: "pg", Epoch: 1}

func onVolume(script ...string) container.CreateRequest {
	r := request(script...)
	r.HostConfig.Binds = []string{"pg:/data"}
	return r
}

func succeed(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func (w *world) frozen(id string) bool {
	v1, _ := os.ReadFile(filepath.Join(syspaths.CgroupRoot, "freezer", w.cgroup(), id, "freezer.state"))
	v2, _ := os.ReadFile(filepath.Join(syspaths.CgroupRoot, w.cgroup(), id, "cgroup.freeze"))
	return string(v1) == "FROZEN\n" || string(v2) == "1\n"
}

func TestFreeze_IsInvisibleAndKeepsAPause(t *testing.T) {
	w, ctx := newWorld(t), t.Context()
	e := w.engine(t)
	var ids []string
	for range 3 {
		ids = append(ids, create(t, e, onVolume("deaf")))
		start(t, e, ids[len(ids)-1])
	}
	late := create(t, e, onVolume("deaf"))
	succeed(t, e.Pause(ctx, ids[1]))
	thaw, err := e.Freeze(ctx, "pg")
	succeed(t, err, e.Pause(ctx, ids[2]), e.Unpause(ctx, ids[1]))
	started := make(chan error, 1)
	go func() { started <- e.Start(ctx, late) }()
	if !w.frozen(ids[0]) || !w.frozen(ids[1]) || inspect(t, e, ids[0]).State.Status != "running" || slices.Contains(w.actions(ids[0]), "pause") {
		t.Errorf("during the freeze: %+v", inspect(t, e, ids[0]).State)
	}
	select {
	case err = <-started:
		t.Fatalf("a container started during the freeze: %v", err)
	case <-time.After(200 * time.Millisecond):
	}
	succeed(t, thaw(), <-started)
	if w.frozen(ids[0]) || w.frozen(ids[1]) || !w.frozen(ids[2]) {
		t.Error("only the paused container is to stay frozen")
	}
}

func TestFreeze_EndsWithAStopAndWithTheNode(t *testing.T) {
	w, ctx := newWorld(t), t.Context()
	e, stop := w.open(t)
	stopped, left := create(t, e, onVolume("ms", "3600000")), create(t, e, onVolume("deaf"))
	start(t, e, stopped)
	start(t, e, left)
	thaw, err := e.Freeze(ctx, "pg")
	succeed(t, err, e.Stop(ctx, stopped, "", new(100*time.Millisecond)))
	if thaw() == nil {
		t.Error("the snapshot has not failed")
	}
	_, err = e.Freeze(ctx, "pg")
	succeed(t, err)
	stop()
	w.vols, err = volumes.Open(volumes.Config{Dir: w.vols.Dir(), Logger: slog.New(slog.DiscardHandler)})
	succeed(t, err)
	e = w.engine(t)
	if w.frozen(left) || inspect(t, e, left).State.Status != "running" || len(w.vols.Visits("pg")) != 1 {
		t.Errorf("after the restart: %+v", inspect(t, e, left).State)
	}
}

func TestFreeze_IsVoidOnceTheKeeperHasThawed(t *testing.T) {
	w, ctx := newWorld(t), t.Context()
	e := w.engine(t)
	running, paused := create(t, e, onVolume("deaf")), create(t, e, onVolume("deaf"))
	start(t, e, running)
	start(t, e, paused)
	succeed(t, e.Pause(ctx, paused))
	thaw, err := e.Freeze(ctx, "pg")
	succeed(t, err, procs.ThawHeld(filepath.Join(w.dir, "run")))
	if w.frozen(running) || !w.frozen(paused) {
		t.Error("only the paused container is to stay frozen")
	}
	if thaw() == nil {
		t.Error("the snapshot has not failed")
	}
}

func TestSwarmVolume_HasOneWritingTaskAndIsNeverReplaced(t *testing.T) {
	w, ctx := newWorld(t), t.Context()
	e := w.engine(t)
	w.vols.Trust(true)
	task := func(script ...string) string {
		r := onVolume(script...)
		r.Labels = map[string]string{"com.docker.swarm.task.id": "t"}
		c, err := e.CreateWith(ctx, "", r, containers.Extra{Volumes: []volumes.Grant{{Name: "pg", ID: pg.ID, Epoch: 1, New: true}}})
		succeed(t, err)
		return c.ID
	}
	first, second, plain := task("deaf"), task("write", "/data/f", "x"), create(t, e, onVolume("deaf"))
	start(t, e, first)
	if err := e.Start(ctx, second); !errors.Is(err, taskerr.ErrTemporary) || inspect(t, e, second).State.Status != "created" {
		t.Fatalf("a second writer: %v", err)
	}
	if err := e.Start(ctx, plain); !errdefs.IsConflict(err) {
		t.Fatalf("a container that writes beside the task: %v", err)
	}
	succeed(t, e.Kill(ctx, first, ""), e.Start(ctx, second))
	wait(t, e, second)
	start(t, e, plain)
	if err := w.vols.Close(pg); !errdefs.IsConflict(err) {
		t.Fatalf("closed under a container: %v", err)
	}
	_, err := os.Stat(filepath.Join(w.vols.Path("pg"), "f"))
	succeed(t, err, e.Kill(ctx, plain, ""), w.vols.Close(pg))
	_, err = e.StatPath(ctx, plain, "/data")
	for _, err := range []error{err, e.Start(ctx, plain), e.Start(ctx, first)} {
		if err == nil || !strings.Contains(err.Error(), "closed") {
			t.Errorf("a closed home: %v", err)
		}
	}
	succeed(t, w.vols.Demote(pg, 1))
	create(t, e, onVolume("deaf"))
	if err = e.Start(ctx, plain); err == nil || !strings.Contains(err.Error(), "volume pg") {
		t.Errorf("a local volume of the same name: %v", err)
	}
}
