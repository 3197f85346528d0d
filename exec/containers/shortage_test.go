package containers_test

import (
	"io"
	"slices"
	"testing"

	"github.com/moby/moby/api/types/container"

	"skep/exec/containers"
	"skep/exec/stdio"
)

// startLimited starts a container with 32 MB that runs until it is killed.
func startLimited(t *testing.T, e *containers.Engine) (id string) {
	t.Helper()
	r := request("deaf")
	r.HostConfig.Memory, r.HostConfig.MemorySwap = 32<<20, 32<<20
	id = create(t, e, r)
	start(t, e, id)
	return id
}

// loseChild runs a process in a container of [startLimited] that the kernel kills.
func loseChild(t *testing.T, e *containers.Engine, id string) {
	t.Helper()
	eat := container.ExecCreateRequest{Cmd: []string{"/testbox", "eat", "200"}}
	if code, _ := execute(t, e, id, eat, stdio.Streams{Stdout: io.Discard, Stderr: io.Discard}); code != 137 {
		t.Fatalf("the child exited with %d, want 137", code)
	}
}

func TestOOM_EachKilledChildHasOneEvent(t *testing.T) {
	w := newWorld(t)
	e, stop := w.open(t)
	id := startLimited(t, e)
	ooms := func() int { return len(slices.DeleteFunc(w.actions(id), func(a string) bool { return a != "oom" })) }
	for want := 1; want <= 2; want++ {
		loseChild(t, e, id)
		eventually(t, "an oom event while it runs", func() bool { return ooms() == want })
	}
	if got := e.OutOfMemory(); len(got) > 0 {
		t.Errorf("the machine is blamed for the container's limit: %v", got)
	}
	stop()

	e = w.engine(t)
	if err := e.Kill(t.Context(), id, ""); err != nil {
		t.Fatal(err)
	}
	eventually(t, "its end", func() bool { return slices.Contains(w.actions(id), "die") })
	if got := ooms(); got != 2 {
		t.Errorf("%d oom events after a restart of the node and the container's end, want 2", got)
	}
}
