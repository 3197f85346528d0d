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
