package containers_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/containerd/errdefs"
	"github.com/google/go-cmp/cmp"
	"github.com/moby/moby/api/types/container"

	"skep/exec/containers"
	"skep/exec/logline"
	"skep/exec/stdio"
)

// soon is far less than the times that the tests ask for, on any machine.
const soon = time.Minute

// quickly fails the test if f takes long.
func quickly(t *testing.T, what string, f func() error) {
	t.Helper()
	done := make(chan error, 1)
	go func() { done <- f() }()
	select {
	case err := <-done:
		if err != nil {
			t.Errorf("%s: %v", what, err)
		}
	case <-time.After(soon):
		t.Fatalf("%s waits", what)
	}
}

// deaf starts a container that takes no notice of its stop signal, and stops it with
// an hour's grace.
func deaf(t *testing.T, w *world, e *containers.Engine) (id string, stopped <-chan error) {
	t.Helper()
	id = create(t, e, request("deaf"))
	start(t, e, id)
	eventually(t, "it is deaf", func() bool {
		out, _ := output(t, e, id, logline.Query{Stdout: true, Tail: -1})
		return out != ""
	})
	done := make(chan error, 1)
	go func() {
		hour := time.Hour
		done <- e.Stop(context.Background(), id, "", &hour)
	}()
	eventually(t, "the stop has begun", func() bool {
		return slices.Contains(w.actions(id), "kill")
	})
	return id, done
}

func TestRemove_ForcedDoesNotWaitForAStop(t *testing.T) {
	w := newWorld(t)
	e := w.engine(t)
	id, stopped := deaf(t, w, e)
	quickly(t, "docker rm -f", func() error { return e.Remove(t.Context(), id, true, true) })
	quickly(t, "the stop", func() error { return <-stopped })
}

func TestStop_ShorterOneHastensAnother(t *testing.T) {
	w := newWorld(t)
	e := w.engine(t)
	id, stopped := deaf(t, w, e)
	second := time.Second
	quickly(t, "docker stop -t 1", func() error {
		_ = e.Stop(t.Context(), id, "", &second) // or it is stopped already
		return nil
	})
	quickly(t, "the first stop", func() error { return <-stopped })
	if code := wait(t, e, id); code != 137 {
		t.Errorf("exit code %d", code)
	}
}

func TestRemove_ForcedEndsAStart(t *testing.T) {
	w := newWorld(t)
	begun := make(chan struct{})
	w.nets.wait = func(ctx context.Context) error {
		close(begun)
		<-ctx.Done()
		return context.Cause(ctx)
	}
	e := w.engine(t)
	id := create(t, e, request("deaf"))
	started := make(chan error, 1)
	go func() { started <- e.Start(context.Background(), id) }()
	<-begun
	quickly(t, "docker rm -f", func() error { return e.Remove(t.Context(), id, true, true) })
	quickly(t, "the start", func() error {
		if err := <-started; err == nil || !strings.Contains(err.Error(), "being removed") {
			return fmt.Errorf("it ended with %w", err)
		}
		return nil
	})
}

// A wait for a container that is restarted again and again returns at its next end.
func TestWait_ReturnsUnderARestartPolicy(t *testing.T) {
	w := newWorld(t)
	e := w.engine(t)
	for _, until := range []container.WaitCondition{container.WaitConditionNotRunning, container.WaitConditionNextExit} {
		r := request("ms", "300", "exit", "5")
		r.HostConfig.RestartPolicy.Name = container.RestartPolicyAlways
		id := create(t, e, r)
		start(t, e, id)
		ended, err := e.Wait(t.Context(), id, until)
		if err != nil {
			t.Fatal(err)
		}
		quickly(t, "docker wait", func() error {
			if r, err := ended(t.Context()); err != nil || r.StatusCode != 5 {
				return fmt.Errorf("%s: %+v, %w", until, r, err)
			}
			return nil
		})
	}
}

// children returns the child processes of this one, and whether each is a zombie.
func children(t *testing.T) map[string]bool {
	t.Helper()
	stats, err := filepath.Glob("/proc/[0-9]*/stat")
	if err != nil {
		t.Fatal(err)
	}
	zombies := map[string]bool{}
	for _, s := range stats {
		b, _ := os.ReadFile(s) // it may have ended
		_, rest, _ := strings.Cut(string(b), ") ")
		if f := strings.Fields(rest); len(f) > 1 && f[1] == strconv.Itoa(os.Getpid()) {
			zombies[s] = f[0] == "Z"
		}
	}
	return zombies
}

func TestHealth_TimeoutsLeaveNoZombies(t *testing.T) {
	w := newWorld(t)
	before := children(t) // of engines that other tests stopped
	e := w.engine(t)
	for range 5 {
		r := request("deaf")
		r.Healthcheck = &container.HealthConfig{
			Test: []string{"CMD", "/testbox", "exit", "0"}, Interval: 20 * time.Millisecond, Timeout: time.Millisecond, Retries: 1 << 30,
		}
		start(t, e, create(t, e, r))
	}
	list, err := e.List(t.Context(), false, false)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range list {
		eventually(t, "checks that ran into their timeout", func() bool {
			i, err := e.Inspect(t.Context(), c.ID, false)
			return err == nil && i.State.Health != nil && i.State.Health.FailingStreak > 10
		})
		quickly(t, "docker rm -f", func() error { return e.Remove(t.Context(), c.ID, true, true) })
	}
	eventually(t, "no zombies", func() bool {
		for child, zombie := range children(t) {
			if _, old := before[child]; zombie && !old {
				return false
			}
		}
		return true
	})
}

// A health check that does not begin does not keep its container from ending.
func TestRemove_DoesNotWaitForAHealthCheckThatHangs(t *testing.T) {
	w := newWorld(t)
	e := w.engine(t)
	r := request("deaf")
	r.Healthcheck = &container.HealthConfig{Test: []string{"CMD", "/testbox", "exit", "0"}, Interval: 100 * time.Millisecond}
	id := create(t, e, r)
	start(t, e, id)
	// From here on creators say nothing, as on a machine that has too much to do.
	exe, hung := filepath.Join(w.dir, "bin", "skep"), filepath.Join(w.dir, "hung")
	if err := errors.Join(os.Remove(exe), os.WriteFile(exe, []byte("#!/bin/sh\n: >"+hung+"\nexec sleep 1000\n"), 0o755)); err != nil {
		t.Fatal(err)
	}
	eventually(t, "a check hangs", func() bool { _, err := os.Stat(hung); return err == nil })
	quickly(t, "docker rm -f", func() error { return e.Remove(t.Context(), id, true, true) })
}

// A swarm's key can be changed while a container takes its time to stop.
func TestReseal_DoesNotWaitForAStop(t *testing.T) {
	w := newWorld(t)
	e := w.engine(t)
	id, stopped := deaf(t, w, e)
	quickly(t, "to seal anew", func() error { return e.Reseal(t.Context()) })
	quickly(t, "docker rm -f", func() error { return e.Remove(t.Context(), id, true, true) })
	quickly(t, "the stop", func() error { return <-stopped })
}

// A reserved name does not find a container that is still being created.
func TestCreate_IsNotFoundHalfMade(t *testing.T) {
	w := newWorld(t)
	e := w.engine(t)
	w.sealer.begin = func() {
		if _, err := e.Inspect(t.Context(), "half", false); !errdefs.IsNotFound(err) {
			t.Errorf("found %v", err)
		}
	}
	if _, err := e.Create(t.Context(), "half", request("deaf")); err != nil {
		t.Fatal(err)
	}
	w.sealer.begin = nil
	if _, err := e.Inspect(t.Context(), "half", false); err != nil {
		t.Error(err)
	}
}

// An exec has the capabilities, limits and groups of the first process.
func TestExec_SharesWhatTheContainerHas(t *testing.T) {
	w := newWorld(t)
	e := w.engine(t)
	show := []string{"read", "/proc/self/limits", "read", "/proc/self/status", "read", "/proc/self/oom_score_adj", "read", "/proc/self/cgroup", "cwd", "env"}
	r := request(append(show, "deaf")...)
	r.User, r.WorkingDir, r.Env = "alice", "/tmp", []string{"MINE=yes"}
	r.HostConfig.GroupAdd = []string{"wheel", "77"}
	r.HostConfig.Ulimits = []*container.Ulimit{{Name: "nofile", Soft: 200, Hard: 400}, {Name: "core", Soft: 0, Hard: 0}}
	r.HostConfig.CapAdd, r.HostConfig.CapDrop = []string{"SYS_NICE"}, []string{"CHOWN"}
	r.HostConfig.OomScoreAdj = 321
	id := create(t, e, r)
	start(t, e, id)
	var first string
	eventually(t, "it is there", func() bool {
		first, _ = output(t, e, id, logline.Query{Stdout: true, Tail: -1})
		return strings.HasSuffix(first, "deaf\n")
	})
	var out screen
	if _, err := execute(t, e, id, container.ExecCreateRequest{Cmd: append([]string{"/testbox"}, append(show, "out", "deaf")...)}, stdio.Streams{Stdout: &out, Stderr: io.Discard}); err != nil {
		t.Fatal(err)
	}
	same := func(text string) (list []string) {
		for line := range strings.Lines(text) {
			key, _, _ := strings.Cut(line, ":")
			switch key { // of one process
			case "Pid", "Tgid", "Ngid", "PPid", "NSpid", "NStgid", "NSpgid", "NSsid", "Threads", "SigQ", "SigBlk", "SigIgn", "SigCgt", "SigPnd", "ShdPnd",
				"voluntary_ctxt_switches", "nonvoluntary_ctxt_switches", "Cpus_allowed", "Cpus_allowed_list", "State":
				continue
			}
			if !strings.HasPrefix(key, "Vm") && !strings.HasPrefix(key, "Rss") && !strings.HasPrefix(key, "Hugetlb") {
				list = append(list, line)
			}
		}
		return list
	}
	if diff := cmp.Diff(same(first), same(out.String())); diff != "" {
		t.Errorf("the first process (-) and one that is executed (+):\n%s", diff)
	}
	if !strings.Contains(first, "CapEff:") || !strings.Contains(first, "Max open files") || !strings.Contains(first, "MINE=yes") {
		t.Errorf("the first process shows %q", first)
	}
}

// A stop can be cut short also before its grace period has begun.
func TestStop_IsInterruptedWhileItDrains(t *testing.T) {
	w := newWorld(t)
	w.standalone = &standalone{}
	e := w.engine(t)
	for name, interrupt := range map[string]func(id string) error{
		"removal": func(id string) error { return e.Remove(t.Context(), id, true, true) },
		"stop":    func(id string) error { return e.Stop(t.Context(), id, "", new(time.Duration(0))) },
	} {
		r := request("deaf")
		r.HostConfig.NetworkMode = "front"
		id := startDeaf(t, e, r)
		done := make(chan error, 1)
		go func() { done <- e.Stop(t.Context(), id, "", new(time.Hour)) }()
		eventually(t, "draining", func() bool {
			w.nets.mu.Lock()
			defer w.nets.mu.Unlock()
			return !w.nets.withdrawn[id].IsZero()
		})
		quickly(t, "the stop that is interrupted by a "+name, func() error {
			_ = interrupt(id) // a second stop finds the container stopped
			return <-done
		})
	}
}
