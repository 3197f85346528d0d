package containers_test

import (
	"strings"
	"testing"
	"time"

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
