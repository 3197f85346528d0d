package containers_test

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"

	"skep/exec/containers"
	"skep/exec/containers/procs"
	"skep/exec/stdio"
	"skep/exec/syspaths"
	"skep/exec/taskerr"
	"skep/exec/volumes"
	"skep/store/needs"
	"skep/store/pace"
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

// createHome creates the home of pg and confirms it, as the leader does.
func (w *world) createHome(t *testing.T) {
	t.Helper()
	succeed(t, w.vols.Activate(pg, volumes.Source{Origin: volumes.FromNothing}))
	succeed(t, w.vols.Confirm(pg, volumes.Seen{Lineage: w.vols.Held()[0].Lineage, Empty: true}))
}

func TestSwarmVolume_HasOneWritingTaskAndIsNeverReplaced(t *testing.T) {
	w, ctx := newWorld(t), t.Context()
	e := w.engine(t)
	w.createHome(t)
	task := func(script ...string) string {
		r := onVolume(script...)
		r.Labels = map[string]string{"com.docker.swarm.task.id": "t"}
		c, err := e.CreateWith(ctx, script[0]+".t", r, containers.Extra{Volumes: []volumes.Grant{{Name: "pg", ID: pg.ID, Epoch: 1, New: true}}})
		succeed(t, err)
		return c.ID
	}
	first, second, plain := task("deaf"), task("write", "/data/f", "x"), create(t, e, onVolume("deaf"))
	succeed(t, e.StartInTurn(ctx, first))
	if err := e.StartInTurn(ctx, second); !errors.Is(err, taskerr.ErrTemporary) || inspect(t, e, second).State.Status != "created" {
		t.Fatalf("a second writer: %v", err)
	}
	if err := e.Start(ctx, plain); !errdefs.IsConflict(err) {
		t.Fatalf("a container that writes beside the task: %v", err)
	}
	succeed(t, e.Kill(ctx, first, ""), e.StartInTurn(ctx, second))
	wait(t, e, second)
	start(t, e, plain)
	if err := w.vols.Close(pg); !errdefs.IsConflict(err) {
		t.Fatalf("closed under a container: %v", err)
	}
	_, err := os.Stat(filepath.Join(w.vols.Path("pg"), "f"))
	succeed(t, err, e.Kill(ctx, plain, ""), w.vols.Close(pg))
	_, err = e.StatPath(ctx, plain, "/data")
	for _, err := range []error{err, e.Start(ctx, plain), e.StartInTurn(ctx, first)} {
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

// waitForDisk puts a process into a freezer's cgroup that cannot be frozen, as in a long fsync, until release is called.
// Of two writers to one open file on a halted disk, the second waits for the file's lock.
func waitForDisk(t *testing.T, cgroup string) (release func()) {
	t.Helper()
	disk, image := t.TempDir(), filepath.Join(t.TempDir(), "disk")
	run := func(args ...string) { succeed(t, exec.Command(args[0], args[1:]...).Run()) }
	run("mkfs.ext4", "-q", image, "8M")
	run("mount", "-o", "loop", image, disk)
	t.Cleanup(func() { run("umount", disk) })
	file, err := os.Create(filepath.Join(disk, "file"))
	succeed(t, err)
	defer file.Close()
	run("fsfreeze", "--freeze", disk)
	release = sync.OnceFunc(func() { run("fsfreeze", "--unfreeze", disk) })
	for range 2 {
		writer := exec.Command("echo")
		writer.Stdout = file
		t.Cleanup(func() {
			release()
			_ = writer.Wait()
		})
		succeed(t, writer.Start())
		pid := strconv.Itoa(writer.Process.Pid)
		succeed(t, os.WriteFile(filepath.Join(cgroup, "cgroup.procs"), []byte(pid), 0o600))
		eventually(t, "the write hangs", func() bool {
			call, _ := os.ReadFile("/proc/" + pid + "/syscall")
			return strings.HasPrefix(string(call), strconv.Itoa(syscall.SYS_WRITE)+" ")
		})
	}
	return release
}

func TestFreeze_WaitsForASlowDiskAsLongAsItMay(t *testing.T) {
	w := newWorld(t)
	e := w.engine(t)
	id := create(t, e, onVolume("deaf"))
	start(t, e, id)
	cgroup := filepath.Join(syspaths.CgroupRoot, "freezer", w.cgroup(), id)
	if _, err := os.Stat(cgroup); err != nil {
		needs.Extra(t, "the kernel has no freezer of cgroup v1, which gives up early")
	}
	release := waitForDisk(t, cgroup)
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
	defer cancel()
	thaw, err := e.Freeze(ctx, "pg")
	if err == nil {
		t.Fatalf("a process that waits for its disk was frozen; the thaw: %v", thaw())
	}
	if ctx.Err() == nil {
		t.Errorf("the freeze was given up early: %v", err)
	}
	release()
	thaw, err = e.Freeze(t.Context(), "pg")
	succeed(t, err)
	succeed(t, thaw())
}

func TestFreeze_AgainAndAgainLetsCommandsAndSlowHealthChecksRun(t *testing.T) {
	w := newWorld(t)
	e := w.engine(t)
	r := onVolume("deaf")
	r.Healthcheck = &container.HealthConfig{
		Test: []string{"CMD", "/testbox", "ms", "600", "exists", "/tmp/ok"}, Interval: 50 * time.Millisecond, Retries: 1,
	}
	id := create(t, e, r)
	start(t, e, id)
	ctx, cancel := context.WithCancel(t.Context())
	var freezing sync.WaitGroup
	defer freezing.Wait()
	defer cancel()
	freezing.Go(func() {
		for pace.Pause(ctx, 200*time.Millisecond) == nil {
			if thaw, err := e.Freeze(ctx, "pg"); err == nil {
				_ = thaw()
			}
		}
	})
	is := func(want container.HealthStatus) func() bool {
		return func() bool { h := inspect(t, e, id).State.Health; return h != nil && h.Status == want }
	}
	eventually(t, "unhealthy", is(container.Unhealthy))

	// A freeze may begin between the creation of a command and its start.
	command, err := e.CreateExec(ctx, id, container.ExecCreateRequest{Cmd: []string{"/testbox", "write", "/tmp/ok", "x", "exit", "0"}})
	succeed(t, err)
	thaw, err := e.Freeze(ctx, "pg")
	succeed(t, err)
	time.AfterFunc(300*time.Millisecond, func() { _ = thaw() })
	succeed(t, e.StartExec(ctx, command, false, 0, 0, stdio.Streams{}))
	eventually(t, "healthy", is(container.Healthy))
}
