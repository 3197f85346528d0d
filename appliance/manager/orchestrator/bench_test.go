package orchestrator_test

import (
	"fmt"
	"runtime"
	"testing"
	"time"

	"github.com/moby/moby/api/types/swarm"
	"golang.org/x/sys/unix"

	"skep/appliance/manager/loop"
	"skep/appliance/manager/orchestrator"
	"skep/store"
	"skep/store/ident"
	"skep/store/object"
	"skep/store/storetest"
)

// BenchmarkRound measures the orchestrator's processor time for one round on a service with
// 10,000 slots, of which one at a time changes.
func BenchmarkRound(b *testing.B) {
	const slots = 10_000
	b.Run("update", func(b *testing.B) {
		w := newRounds(b, replicas(slots), slots, swarm.TaskStateRunning)
		w.Write(b, func(tx *store.Tx) {
			spec := replicas(slots)
			spec.Name = w.service.Spec.Name
			spec.TaskTemplate.ContainerSpec.Image = "v2"
			spec.UpdateConfig = &swarm.UpdateConfig{Parallelism: 1}
			store.UpdateService(tx, w.service, spec, nil)
		})
		w.measure(b)
	})
	b.Run("job", func(b *testing.B) {
		spec := job{completions: 100 * slots, concurrent: 1}.spec()
		newRounds(b, spec, slots, swarm.TaskStateComplete).measure(b)
	})
}

// rounds runs the orchestrator on one service whose tasks obey at once.
type rounds struct {
	*state
	plan loop.Plan
	prev *store.Snapshot
	seen uint64
	now  time.Time
	// goal is the state that a task reaches when it is told to run.
	goal swarm.TaskState
}

func newRounds(b *testing.B, spec swarm.ServiceSpec, slots int, goal swarm.TaskState) *rounds {
	b.Helper()
	w := &rounds{state: &state{Local: storetest.New(b)}, plan: orchestrator.New(), now: time.Now(), goal: goal}
	spec.Name = "web"
	w.Write(b, func(tx *store.Tx) {
		node := &object.Node{}
		node.ID = activeNode
		node.Status.State = swarm.NodeStateReady
		tx.Create(node)
		w.service = store.CreateService(tx, spec, nil)
	})
	w.reload()
	for slot := 1; slot <= slots; slot++ {
		t := w.task(task{id: fmt.Sprint(slot), slot: slot, node: activeNode, desired: "running", state: goal})
		w.Write(b, func(tx *store.Tx) { tx.Create(t) })
	}
	return w
}

func (w *rounds) measure(b *testing.B) {
	b.Helper()
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	for range 5 { // the first rounds read all slots
		w.round(b)
	}
	var used time.Duration
	before := w.Snapshot().Tasks.Len()
	for b.Loop() {
		used += w.round(b)
	}
	b.ReportMetric(float64(used.Microseconds())/float64(b.N), "cpu-µs/op")
	b.ReportMetric(float64(w.Snapshot().Tasks.Len()-before)/float64(b.N), "created/op")
}

// round plans and writes once, and returns the processor time of the plan.
func (w *rounds) round(b *testing.B) time.Duration {
	b.Helper()
	w.now = w.now.Add(time.Minute)
	ch := w.Since(w.seen)
	began := threadTime(b)
	c, _ := w.plan(w.prev, ch, w.now)
	used := threadTime(b) - began
	w.prev = ch.Snapshot
	w.seen = ch.Snapshot.Index
	w.Write(b, func(tx *store.Tx) {
		for _, o := range c.Update {
			tx.Update(w.obey(o))
		}
		for _, o := range c.Create {
			o.(*object.Task).ID = ident.NewID()
			tx.Create(w.obey(o))
		}
	})
	return used
}

// obey puts a task into its desired state, as the scheduler and an agent would.
func (w *rounds) obey(o object.Object) object.Object {
	t, ok := o.(*object.Task)
	if !ok {
		return o
	}
	t.NodeID = activeNode
	t.AppliedAt = w.now.UnixNano()
	t.Status.State = t.DesiredState
	if t.DesiredState == swarm.TaskStateRunning {
		t.Status.State = w.goal
		t.RunningSince = w.now.UnixNano()
	}
	return t
}

func threadTime(b *testing.B) time.Duration {
	b.Helper()
	var ts unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &ts); err != nil {
		b.Fatal(err)
	}
	return time.Duration(ts.Nano())
}
