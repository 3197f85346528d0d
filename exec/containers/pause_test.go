package containers_test

import (
	"testing"
	"time"

	"github.com/containerd/errdefs"
)

// docker commit pauses, and takes a conflict to mean that nothing runs.
func TestPause_OfAContainerThatEndsIsAConflict(t *testing.T) {
	e := newWorld(t).engine(t)
	for range 5 {
		id := create(t, e, request("read", "/etc/passwd"))
		start(t, e, id)
		var err error
		for end := time.Now().Add(time.Minute); err == nil && time.Now().Before(end); time.Sleep(time.Millisecond) {
			if err = e.Pause(t.Context(), id); err == nil {
				err = e.Unpause(t.Context(), id)
			}
		}
		if !errdefs.IsConflict(err) && !errdefs.IsInvalidArgument(err) {
			t.Fatalf("got %v", err)
		}
		wait(t, e, id)
	}
}

func TestPause_OutlastsARestartOfTheNode(t *testing.T) {
	w := newWorld(t)
	e, stop := w.open(t)
	paused, running := create(t, e, request("deaf")), create(t, e, request("deaf"))
	start(t, e, paused)
	start(t, e, running)
	if err := e.Pause(t.Context(), paused); err != nil {
		t.Fatal(err)
	}
	stop()
	e = w.engine(t)
	if a, b := inspect(t, e, paused).State.Status, inspect(t, e, running).State.Status; a != "paused" || b != "running" {
		t.Errorf("got %s and %s, want paused and running", a, b)
	}
	if err := e.Unpause(t.Context(), paused); err != nil {
		t.Error(err)
	}
}
