package containers_test

import (
	"testing"
	"time"

	"github.com/moby/moby/api/types/container"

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
	for end := time.Now().Add(20 * time.Second); time.Now().Before(end); {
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
