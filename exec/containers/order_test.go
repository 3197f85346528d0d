package containers_test

import (
	"runtime"
	"testing"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/events"

	"skep/exec/containers"
	"skep/exec/logline"
	"skep/exec/stdio"
)

func TestAttach_EndsAfterTheExitIsRecorded(t *testing.T) {
	e := newWorld(t).engine(t)
	for range 5 {
		id := create(t, e, request("out", "no", "exit", "7"))
		done := attach(e, id, stdio.Streams{Stdout: new(screen)})
		started := make(chan error, 1)
		go func() { started <- e.Start(t.Context(), id) }()
		if err := result(t, done); err != nil {
			t.Fatal(err)
		}
		c, err := e.Inspect(t.Context(), id, false)
		if err != nil || c.State.Running || c.State.ExitCode != 7 {
			t.Errorf("after the attach the state is %+v, %v", c.State, err)
		}
		if err = <-started; err != nil {
			t.Error(err)
		}
	}
}

func TestLogs_FollowEndsWithTheRun(t *testing.T) {
	e := newWorld(t).engine(t)
	r := request("out", "line", "ms", "50", "exit", "1")
	r.HostConfig.RestartPolicy.Name = container.RestartPolicyAlways
	id := create(t, e, r)
	start(t, e, id)
	done := make(chan error, 1)
	go func() {
		var last error
		for _, err := range e.Logs(t.Context(), id, logline.Query{Stdout: true, Tail: -1, Follow: true}) {
			last = err
		}
		done <- last
	}()
	if err := result(t, done); err != nil {
		t.Error(err)
	}
}

func TestHealth_IsStartingWheneverARunBegins(t *testing.T) {
	e := newWorld(t).engine(t)
	r := request("term", "0")
	r.Healthcheck = &container.HealthConfig{Test: []string{"CMD", "/testbox", "exit", "0"}, Interval: time.Hour}
	id := create(t, e, r)
	started := make(chan error, 1)
	go func() { started <- e.Start(t.Context(), id) }()
	for end := time.Now().Add(soon); time.Now().Before(end); {
		c, err := e.Inspect(t.Context(), id, false)
		if err != nil {
			t.Fatal(err)
		}
		if c.State.Running {
			if h := c.State.Health; h == nil || h.Status != container.Starting {
				t.Errorf("a container that has just started has the health %+v", h)
			}
			break
		}
	}
	if err := <-started; err != nil {
		t.Error(err)
	}
}

func TestEvents_AContainerThatDiedDoesNotRun(t *testing.T) {
	w := newWorld(t)
	var e *containers.Engine
	running := make(chan bool, 2)
	w.onEvent = func(m events.Message) {
		if m.Action != events.ActionDie {
			return
		}
		go func() {
			c, err := e.Inspect(t.Context(), m.Actor.ID, false)
			running <- err != nil || c.State.Running
		}()
		go func() {
			list, err := e.List(t.Context(), false, false)
			running <- err != nil || len(list) > 0
		}()
		// Let these clients go first, unless the engine makes them wait.
		for i := 0; i < 100_000 && len(running) < cap(running); i++ {
			runtime.Gosched()
		}
	}
	e = w.engine(t)
	start(t, e, create(t, e, request("exit", "0")))
	for range cap(running) {
		if <-running {
			t.Error("a client that has seen the event finds the container running")
		}
	}
}
