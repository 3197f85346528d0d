package containers_test

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"skep/exec/containers"
	"skep/exec/logline"
)

// A machine ends its containers after Engine.Run has returned. At the next start
// those with a restart policy run again.
func TestHalt_EndsAllAfterRun(t *testing.T) {
	w := newWorld(t)
	e, stop := w.open(t)
	willing := request("term", "0")
	willing.HostConfig.RestartPolicy.Name = "always"
	unwilling := request("deaf")
	unwilling.StopTimeout = new(3600)
	ids := []string{create(t, e, willing), create(t, e, unwilling)}
	for i, id := range ids {
		start(t, e, id)
		eventually(t, "output", func() bool {
			out, _ := output(t, e, id, logline.Query{Stdout: true, Tail: -1})
			return strings.TrimSpace(out) == []string{"waiting", "deaf"}[i]
		})
	}
	stop()
	begin := time.Now()
	quickly(t, "the halt", func() error { return e.Halt(t.Context(), time.Second) })
	if took := time.Since(begin); took < time.Second {
		t.Errorf("took %v; want the deaf one killed after a second", took)
	}
	e = w.engine(t)
	eventually(t, "restart", func() bool {
		in, err := e.Inspect(t.Context(), ids[0], false)
		return err == nil && in.State.Running && !in.State.Restarting
	})
	if code := wait(t, e, ids[1]); code != 137 {
		t.Errorf("the deaf one exited with %d; want it killed", code)
	}
}

func TestHalt_WaitsForAContainerThatSaves(t *testing.T) {
	for name, isSealed := range map[string]bool{"with its record": false, "on a locked node": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w, data := newWorld(t), t.TempDir()
			e, stop := w.open(t)
			req := request("save", "/saved/rows", "120") // that takes longer than the grace period
			req.HostConfig.Binds = []string{data + ":/saved"}
			id := create(t, e, req)
			start(t, e, id)
			eventually(t, "output", func() bool {
				out, _ := output(t, e, id, logline.Query{Stdout: true, Tail: -1})
				return strings.TrimSpace(out) == "waiting"
			})
			stop()
			var err error
			if isSealed {
				err = containers.HaltSealed(t.Context(), w.config(slog.New(slog.DiscardHandler)))
			} else {
				err = e.Halt(t.Context(), 0)
			}
			if rows, _ := os.ReadFile(filepath.Join(data, "rows")); err != nil || len(rows) != 120 {
				t.Errorf("saved %d of 120 bytes; %v", len(rows), err)
			}
			wait(t, w.engine(t), id)
		})
	}
}
