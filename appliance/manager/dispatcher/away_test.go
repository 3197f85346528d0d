package dispatcher_test

import (
	"context"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/manager/dispatcher"
	"skep/appliance/wire"
	"skep/net/presence"
	"skep/store/object"
	"skep/store/storetest"
	"skep/store/volumes"
)

func (w *world) wantAfter(wait time.Duration, want swarm.NodeState) {
	w.Helper()
	time.Sleep(wait)
	if s := w.node("n1").Status; s.State != want {
		w.Fatalf("the node is %s (%s), want %s", s.State, s.Message, want)
	}
}

// runAway ends the session of n1, whose keeper then gives the answer, or none for nil.
func runAway(t *testing.T, first presence.Answer, do func(w *world, answer *atomic.Pointer[presence.Answer])) {
	t.Helper()
	var answer atomic.Pointer[presence.Answer]
	answer.Store(&first)
	ask := func(context.Context, []presence.Question) map[string]presence.Answer {
		if a := answer.Load(); a != nil {
			return map[string]presence.Answer{"n1": *a}
		}
		return nil
	}
	runAs(t, func(s *storetest.Local) *dispatcher.Dispatcher {
		return dispatcher.New(dispatcher.Config{Store: s, Logger: slog.New(slog.DiscardHandler), Ask: ask})
	}, func(_ *testing.T, w *world) {
		w.editNode("n1", func(n *object.Node) { n.Status.Addr = "10.0.0.1" })
		a, _ := w.dial()
		time.Sleep(5 * time.Second)
		_ = a.close()
		time.Sleep(2 * time.Second)
		w.d.Suspect("n1", true)
		do(w, &answer)
	})
}

func TestRun_NodeIsAwayWhileItsKeeperAnswers(t *testing.T) {
	runAway(t, presence.Answer{Running: true}, func(w *world, answer *atomic.Pointer[presence.Answer]) {
		w.task("t1", "n1", "k1")
		w.edit("t1", func(t *object.Task) {
			t.Status = swarm.TaskStatus{State: swarm.TaskStateRunning, ContainerStatus: &swarm.ContainerStatus{ContainerID: "c1"}}
		})
		w.wantAfter(time.Hour, swarm.NodeStateDisconnected)
		if got := w.node("n1").Status.Message; !strings.Contains(got, "containers still run") {
			w.Errorf("its message is %q", got)
		}
		answer.Store(&presence.Answer{Running: true, Exited: map[string]int{"c1": 3}})
		w.wantAfter(time.Second, swarm.NodeStateDisconnected)
		if task, _ := w.store.Snapshot().Tasks.Get("t1"); task.Status.State != swarm.TaskStateFailed || task.Status.ContainerStatus.ExitCode != 3 {
			w.Errorf("a task whose container exited is %+v", task.Status)
		}
		answer.Store(nil)
		w.wantAfter(5*time.Second, swarm.NodeStateDown)
	})
}

func TestRun_KeeperReportsAFailedDiskAndItsRepair(t *testing.T) {
	runAway(t, presence.Answer{Running: true}, func(w *world, answer *atomic.Pointer[presence.Answer]) {
		for _, failed := range []bool{true, false} {
			answer.Store(&presence.Answer{Running: true, DiskFailed: failed})
			w.wantAfter(5*time.Second, swarm.NodeStateDisconnected)
			if got := volumes.AllOnFailedDisk(w.node("n1")); got != failed {
				w.Errorf("the disk has failed: %t, want %t", got, failed)
			}
		}
	})
}

func TestRun_NodeWithoutContainersIsDown(t *testing.T) {
	runAway(t, presence.Answer{}, func(w *world, _ *atomic.Pointer[presence.Answer]) {
		w.wantAfter(3*time.Second, swarm.NodeStateDown)
	})
}

func TestRun_PauseOfTheLeaderCountsAgainstNoNode(t *testing.T) {
	run(t, func(_ *testing.T, w *world) {
		a, _ := w.dial()
		_ = a.close()
		w.d.Suspect("n1", true)
		synctest.Wait()
		w.d.Paused(20 * time.Second)
		time.Sleep(15 * time.Second)
		if w.node("n1").Status.State == swarm.NodeStateDown {
			w.Error("the node had no time to come back")
		}
		w.wantAfter(6*time.Second, swarm.NodeStateDown)
	})
}

func TestServe_CopyStaysOutWhileTheOriginalRestarts(t *testing.T) {
	run(t, func(t *testing.T, w *world) { //nolint:thelper // the body of the test
		wantRefused := func() {
			t.Helper()
			if _, m, _ := w.open("10.0.0.2", wire.Hello{Instance: "copy"}); m.Error == nil {
				t.Fatal("the copy was let in")
			}
		}
		c, _, _ := w.open("10.0.0.1", wire.Hello{Instance: "a"})
		go drain(c)
		wantRefused()
		time.Sleep(time.Second)
		if err := c.Send(&wire.Message{Heartbeat: &wire.Heartbeat{}}, time.Minute); err != nil {
			t.Fatal(err)
		}
		for range 10 { // the original is silent, and then down
			time.Sleep(8 * time.Second)
			wantRefused()
		}
		c, _, _ = w.open("10.0.0.1", wire.Hello{Instance: "b"})
		go drain(c)
		if s := w.node("n1").Status; s.State != swarm.NodeStateReady || !strings.Contains(s.Message, "copy of this node at 10.0.0.2") {
			t.Errorf("the node is %+v", s)
		}
		time.Sleep(time.Minute)
		if s := w.node("n1").Status; strings.Contains(s.Message, "copy") {
			t.Errorf("after the copy is gone the node is %+v", s)
		}
	})
}
