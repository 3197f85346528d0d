package containers_test

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/moby/moby/api/types/mount"

	"skep/exec/containers"
	"skep/exec/volumes"
)

func TestTaskLayers_AreOnlyThoseOfFinishedTasksWithoutData(t *testing.T) {
	w, ctx := newWorld(t), t.Context()
	e := w.engine(t)
	w.createHome(t)
	succeed(t, os.WriteFile(filepath.Join(w.vols.Path("pg"), "app.db"), sqliteFile(t, "app.db"), 0o644))
	layers := map[string]string{}
	// The name of a task's container ends with the task's ID. "mine" has only inherited the label.
	for _, name := range []string{"late.t", "early.t", "running.t", "mine", "unmerged.t"} {
		r, extra := request("deaf"), containers.Extra{}
		r.Labels = map[string]string{"com.docker.swarm.task.id": "t"}
		if name == "unmerged.t" {
			r.HostConfig.Mounts = []mount.Mount{{Type: "volume", Source: "pg", Target: "/app.db", VolumeOptions: &mount.VolumeOptions{Subpath: "app.db"}}}
			extra.Volumes = []volumes.Grant{{Name: "pg", ID: pg.ID, Epoch: pg.Epoch}}
		}
		made, err := e.CreateWith(ctx, name, r, extra)
		succeed(t, err)
		succeed(t, e.StartInTurn(ctx, made.ID))
		layers[name] = inspect(t, e, name).GraphDriver.Data["UpperDir"]
		succeed(t, os.WriteFile(filepath.Join(layers[name], "scratch"), make([]byte, 1<<20), 0o644))
	}
	log := filepath.Join(layers["unmerged.t"], "app.db-wal")
	succeed(t, os.WriteFile(log, sqliteFile(t, "app.db-wal"), 0o644), os.Chown(log, 70, 70)) // its owner may not write the database
	for _, name := range []string{"mine", "unmerged.t", "early.t", "late.t"} {
		succeed(t, e.Kill(ctx, name, ""))
		wait(t, e, name)
	}
	for _, user := range e.ImageUsers(inspect(t, e, "mine").Image) {
		name := inspect(t, e, user.Container).Name
		if mayGo := name == "/early.t" || name == "/late.t"; user.Ended != mayGo {
			t.Errorf("%s may be removed with its image: %t, want %t", name, user.Ended, mayGo)
		}
	}
	offered := func(want ...string) {
		t.Helper()
		spares, err := e.TaskLayers(ctx)
		var names []string
		for _, s := range spares {
			names = append(names, s.Name)
		}
		if err != nil || !slices.Equal(names, want) {
			t.Fatalf("offered %q, want %q: %v", names, want, err)
		}
		succeed(t, spares[0].Drop(ctx))
	}
	// A crash has interrupted the deletion of this one.
	succeed(t, os.Rename(layers["late.t"], layers["late.t"]+".deleted"))
	offered("early.t", "late.t")
	offered("late.t")
	if left, _ := filepath.Glob(filepath.Join(w.dir, "containers", "*", "upper*", "scratch")); len(left) != 3 {
		t.Errorf("these files are left: %q", left)
	}
	if stopped := e.StoppedContainers(ctx); len(stopped) != 1 || stopped["mine"].Bytes < 1<<20 {
		t.Errorf("the user's stopped containers are %v", stopped)
	}
}
