package containers_test

import (
	"bytes"
	"compress/gzip"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/api/types/mount"

	"skep/exec/containers"
	"skep/exec/volumes"
)

func sqliteFile(t *testing.T, name string) []byte {
	t.Helper()
	packed, err := os.ReadFile("sqlitewal/testdata/" + name + ".gz")
	succeed(t, err)
	r, err := gzip.NewReader(bytes.NewReader(packed))
	succeed(t, err)
	data, err := io.ReadAll(r)
	succeed(t, err)
	return data
}

func TestTask_LeavesTheLogOfSQLiteInItsDatabase(t *testing.T) {
	w, ctx := newWorld(t), t.Context()
	e := w.engine(t)
	w.createHome(t)
	db := filepath.Join(w.vols.Path("pg"), "app.db")
	for name, c := range map[string]struct {
		logAge   time.Duration
		logOwner int
		isUsers  bool
		want     string
	}{
		"it is killed":                    {want: "merged.db"},
		"the file was replaced meanwhile": {logAge: time.Minute, want: "app.db"},
		"its user may not write the file": {logOwner: 70, want: "app.db"},
		"it has only inherited the label": {isUsers: true, want: "app.db"},
	} {
		succeed(t, os.WriteFile(db, sqliteFile(t, "app.db"), 0o644))
		r := request("deaf")
		r.Labels = map[string]string{"com.docker.swarm.task.id": "t"}
		r.HostConfig.Mounts = []mount.Mount{{Type: "volume", Source: "pg", Target: "/app.db", VolumeOptions: &mount.VolumeOptions{Subpath: "app.db"}}}
		containerName := strings.ReplaceAll(name, " ", "-")
		if !c.isUsers {
			containerName += ".t"
		}
		made, err := e.CreateWith(ctx, containerName, r, containers.Extra{Volumes: []volumes.Grant{{Name: "pg", ID: pg.ID, Epoch: pg.Epoch}}})
		succeed(t, err)
		id := made.ID
		succeed(t, e.StartInTurn(ctx, id))
		log := filepath.Join(inspect(t, e, id).GraphDriver.Data["UpperDir"], "app.db-wal")
		written := time.Now().Add(-c.logAge)
		succeed(t, os.WriteFile(log, sqliteFile(t, "app.db-wal"), 0o644), os.Chtimes(log, written, written), os.Chown(log, c.logOwner, c.logOwner))
		if got := e.UnmergedLogs(id, "pg"); !slices.Equal(got, []string{"/app.db-wal"}) {
			t.Errorf("%s: the unmerged logs are %q", name, got)
		}
		succeed(t, e.Kill(ctx, id, ""))
		wait(t, e, id)
		if got, _ := os.ReadFile(db); !bytes.Equal(got, sqliteFile(t, c.want)) {
			t.Errorf("%s: the database is not %s", name, c.want)
		}
	}
}
