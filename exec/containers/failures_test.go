package containers_test

import (
	"slices"
	"testing"

	"github.com/moby/moby/api/types/container"

	"skep/exec/containers"
)

func TestFailing_NamesAContainerWhosePolicyGaveUpUntilItIsRemoved(t *testing.T) {
	w := newWorld(t)
	e, stop := w.open(t)
	r := request("exit", "3")
	r.HostConfig.RestartPolicy = container.RestartPolicy{Name: container.RestartPolicyOnFailure, MaximumRetryCount: 2}
	id := create(t, e, r)
	start(t, e, id)
	run(t, e, request("exit", "1"))
	eventually(t, "it has given up", func() bool { return len(e.Failing()) > 0 && !inspect(t, e, id).State.Running })
	stop()

	e = w.engine(t)
	if got := e.Failing(); len(got) != 1 || got[0].Container != id || got[0].Cause != "exit code 3" || !got[0].GaveUp {
		t.Fatalf("after a restart of the node: %+v", got)
	}
	if err := e.Remove(t.Context(), id, false, false); err != nil {
		t.Fatal(err)
	}
	if got := e.Failing(); len(got) > 0 {
		t.Errorf("after its removal: %+v", got)
	}
}

// After a second crash, its restart policy would give up.
func TestFailing_DoesNotCountTheSignalsOfAUser(t *testing.T) {
	w := newWorld(t)
	e := w.engine(t)
	r := request("term", "1")
	r.StopSignal = "SIGUSR1"
	r.HostConfig.RestartPolicy = container.RestartPolicy{Name: container.RestartPolicyOnFailure, MaximumRetryCount: 1}
	id := create(t, e, r)
	start(t, e, id)
	eventually(t, "it has given up", func() bool {
		_ = e.Kill(t.Context(), id, "SIGTERM") // it fails between two runs
		return !inspect(t, e, id).State.Running
	})
	if got := e.Failing(); len(got) > 0 {
		t.Errorf("got %+v", got)
	}
}

func TestFailing_NamesAContainerThatOutlivesAnOOMKillUntilItsLimitChanges(t *testing.T) {
	w := newWorld(t)
	e := w.engine(t)
	r := request("eat", "200")
	r.HostConfig.Memory, r.HostConfig.MemorySwap = 32<<20, 32<<20
	run(t, e, r) // a single crash
	id := startLimited(t, e)
	loseChild(t, e, id)
	eventually(t, "it is named", func() bool {
		return slices.ContainsFunc(e.Failing(), func(f containers.Failing) bool { return f.Container == id })
	})
	if got := e.Failing(); len(got) != 1 || !got[0].Killed || got[0].Limit != 32<<20 {
		t.Errorf("got %+v", got)
	}
	var raised container.UpdateConfig
	raised.Memory, raised.MemorySwap = 64<<20, 64<<20
	if _, err := e.Update(t.Context(), id, raised); err != nil {
		t.Fatal(err)
	}
	if got := e.Failing(); len(got) > 0 {
		t.Errorf("with a higher limit: %+v", got)
	}
}
