package manager_test

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"reflect"
	"runtime"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	gocmp "github.com/google/go-cmp/cmp"
	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/manager/allocator"
	"skep/appliance/manager/loop"
	"skep/appliance/manager/orchestrator"
	"skep/appliance/manager/reaper"
	"skep/store"
	"skep/store/needs"
	"skep/store/object"
	"skep/store/storetest"
)

// stepped is a loop that makes one round at each call.
type stepped struct {
	begin func() loop.Plan
	plan  loop.Plan
	prev  *store.Snapshot
	after uint64
}

// workbench is a store with one service and the loops that keep sums of its tasks.
type workbench struct {
	*storetest.Local
	t      *testing.T
	random *rand.Rand
	loops  []*stepped
}

func newWorkbench(t *testing.T, seed uint64, nodes int) *workbench {
	t.Helper()
	w := &workbench{Local: storetest.New(t), t: t, random: rand.New(rand.NewPCG(seed, 0))}
	for _, begin := range []func() loop.Plan{orchestrator.New, reaper.New, func() loop.Plan { return allocator.New().Plan }} {
		w.loops = append(w.loops, &stepped{begin: begin, plan: begin()})
	}
	w.Write(t, func(tx *store.Tx) {
		tx.Create(&object.Cluster{ID: "c"})
	})
	var all loop.Changes
	for i := range nodes {
		all.Create = append(all.Create, readyNode(i))
	}
	if err := loop.Write(t.Context(), w, w.Snapshot(), all, 512); err != nil {
		t.Fatal(err)
	}
	return w
}

func readyNode(i int) *object.Node {
	n := new(object.Node)
	n.ID, n.Status.State, n.Spec.Availability = fmt.Sprint("n", i), swarm.NodeStateReady, swarm.NodeAvailabilityActive
	return n
}

// round plans, and writes the changes if keep says so. It reports whether there were any.
func (w *workbench) round(l *stepped, keep func(loop.Changes) bool) bool {
	ch := w.Since(l.after)
	c, _ := l.plan(l.prev, ch, time.Now())
	if !keep(c) {
		return true
	}
	for _, o := range c.Create {
		o.(*object.Task).ID = fmt.Sprint(w.random.Uint64())
	}
	if err := loop.Write(w.t.Context(), w, ch.Snapshot, c, min(512, 1+(len(c.Update)+len(c.Create)+len(c.Delete))/2)); err == nil {
		l.prev, l.after = ch.Snapshot, ch.Snapshot.Index
	} else if !errors.Is(err, store.ErrSequence) {
		w.t.Fatal(err)
	}
	return !c.Empty()
}

func (w *workbench) settle() {
	for busy := true; busy; {
		busy = false
		for _, l := range w.loops {
			busy = w.round(l, func(loop.Changes) bool { return true }) || busy
		}
	}
}

func anyOf[T any](w *workbench, all ...T) T { return all[w.random.IntN(len(all))] }

func modes(size, concurrent uint64) []swarm.ServiceMode {
	return []swarm.ServiceMode{
		{Replicated: &swarm.ReplicatedService{Replicas: &size}},
		{Global: &swarm.GlobalService{}},
		{ReplicatedJob: &swarm.ReplicatedJob{TotalCompletions: &size, MaxConcurrent: &concurrent}},
		{GlobalJob: &swarm.GlobalJob{}},
	}
}

// deploy creates or updates the service.
func deploy(tx *store.Tx, spec swarm.ServiceSpec, image string) {
	spec.Name, spec.TaskTemplate.ContainerSpec = "web", &swarm.ContainerSpec{Image: image}
	if old, err := tx.Base().Services.Find("web"); err == nil {
		store.UpdateService(tx, old, spec, nil)
	} else {
		store.CreateService(tx, spec, nil)
	}
}

func setState(tx *store.Tx, t *object.Task, node string, state swarm.TaskState) {
	tx.Update(withState(t, node, state))
}

func withState(t *object.Task, node string, state swarm.TaskState) *object.Task {
	t = t.Clone().(*object.Task)
	t.NodeID, t.Status.State, t.AppliedAt = cmp.Or(t.NodeID, node), state, time.Now().UnixNano()
	if state == swarm.TaskStateRunning {
		t.RunningSince = cmp.Or(t.RunningSince, t.AppliedAt)
	}
	return t
}

const fewNodes = 5

func (w *workbench) changeService(tx *store.Tx, mode int) {
	if old, err := tx.Base().Services.Find("web"); err == nil && w.random.IntN(10) == 0 {
		old = old.Clone().(*object.Service)
		old.PendingDelete = true
		anyOf(w, tx.Update, tx.Delete)(old)
		return
	}
	spec := swarm.ServiceSpec{Mode: modes(w.random.Uint64N(9), w.random.Uint64N(4))[mode], UpdateConfig: &swarm.UpdateConfig{
		Parallelism: w.random.Uint64N(3), Delay: anyOf(w, 0, 2*time.Second), MaxFailureRatio: anyOf[float32](w, 0, 0.3),
		Order:         anyOf(w, swarm.UpdateOrderStartFirst, swarm.UpdateOrderStopFirst),
		FailureAction: anyOf(w, swarm.UpdateFailureActionPause, swarm.UpdateFailureActionContinue, swarm.UpdateFailureActionRollback),
	}}
	spec.TaskTemplate.RestartPolicy = anyOf(w, nil, nil, &swarm.RestartPolicy{MaxAttempts: new(uint64(1))}, &swarm.RestartPolicy{Condition: "none"})
	spec.TaskTemplate.Placement = anyOf(w, nil, &swarm.Placement{Constraints: []string{"node.labels.zone!=b"}})
	deploy(tx, spec, anyOf(w, "v1", "v2"))
}

func (w *workbench) changeNode(tx *store.Tx) {
	n := readyNode(w.random.IntN(fewNodes))
	old, ok := tx.Base().Nodes.Get(n.ID)
	if !ok {
		tx.Create(n)
		return
	}
	n.Meta, n.Slot, n.StateSince = old.Meta, old.Slot, time.Now().UnixNano()
	switch w.random.IntN(8) {
	case 0:
		tx.Delete(old)
		return
	case 1:
		n.Status.State = anyOf(w, swarm.NodeStateDown, swarm.NodeStateUnknown)
	case 2, 3:
		n.Spec.Availability = anyOf(w, swarm.NodeAvailabilityDrain, swarm.NodeAvailabilityDrain, swarm.NodeAvailabilityPause)
	case 4:
		n.Spec.Labels = map[string]string{"zone": "b"}
	}
	tx.Update(n)
}

// changeTasks does what the scheduler and the agents would.
func (w *workbench) changeTasks(tx *store.Tx) {
	for _, t := range slices.Collect(tx.Base().Tasks.All()) {
		switch node := fmt.Sprint("n", w.random.IntN(fewNodes)); {
		case object.Over(t) || t.Status.State == swarm.TaskStateNew || w.random.IntN(3) > 0:
		case t.Status.State == swarm.TaskStatePending:
			setState(tx, t, node, swarm.TaskStateAssigned)
		case object.Ended(t.DesiredState):
			setState(tx, t, node, swarm.TaskStateShutdown)
		case w.random.IntN(12) == 0:
			setState(tx, t, node, anyOf(w, swarm.TaskStateFailed, swarm.TaskStateComplete))
		case t.DesiredState != t.Status.State:
			setState(tx, t, node, t.DesiredState)
		}
	}
}

func (w *workbench) changeAnything(mode int) {
	w.Write(w.t, func(tx *store.Tx) {
		switch n := w.random.IntN(200); {
		case n < 3 || tx.Base().Services.Len() == 0:
			w.changeService(tx, mode)
		case n < 4:
			c := tx.Base().Cluster().Clone().(*object.Cluster)
			c.Spec.Orchestration.TaskHistoryRetentionLimit = new(w.random.Int64N(4) - 1)
			tx.Update(c)
		case n < 7:
			time.Sleep(anyOf(w, 11*time.Minute, 25*time.Hour))
		case n < 20:
			w.changeNode(tx)
		case n < 80:
			time.Sleep(time.Second)
		default:
			w.changeTasks(tx)
		}
	})
}

// A loop that has followed the changes decides as that of a new leader does, also after
// writes that failed.
func TestLoops_DecideAsWithALookAtEverything(t *testing.T) {
	seeds := *loopSeeds
	if needs.Short() {
		seeds = 5
	}
	for seed := range seeds {
		synctest.Test(t, func(t *testing.T) {
			w := newWorkbench(t, seed, fewNodes)
			mode := anyOf(w, 0, 0, 0, 1, 2, 3)
			for step := range 600 {
				w.changeAnything(mode)
				l := anyOf(w, w.loops...)
				w.round(l, func(got loop.Changes) bool {
					want, _ := l.begin()(nil, w.Since(0), time.Now())
					if got, want := parts(got), parts(want); !reflect.DeepEqual(got, want) {
						t.Fatalf("seed %d, step %d: -want +got\n%s", seed, step, gocmp.Diff(want, got))
					}
					if w.random.IntN(8) == 0 {
						w.changeAnything(mode) // a conflict, perhaps
					}
					return got.Empty() || w.random.IntN(8) > 0
				})
			}
		})
	}
}

var loopSeeds = flag.Uint64("loop-seeds", 100, "number of seeds of TestLoops_DecideAsWithALookAtEverything")

func parts(c loop.Changes) []any { return []any{c.Create, c.Update, c.Delete, len(c.Also)} }

func TestLoops_SlotsAtRestHoldOthersBack(t *testing.T) {
	step := func(w *workbench, first int, state swarm.TaskState, want int) {
		t.Helper()
		w.settle()
		w.Write(t, func(tx *store.Tx) {
			for _, task := range slices.Collect(tx.Base().Tasks.All())[:first] {
				setState(tx, task, "n0", state)
			}
		})
		if w.settle(); w.Snapshot().Tasks.Len() != want {
			t.Errorf("after %d became %s there are %d tasks, want %d", first, state, w.Snapshot().Tasks.Len(), want)
		}
	}
	// Tasks that wait for a node.
	w := newWorkbench(t, 0, 50)
	w.Write(t, func(tx *store.Tx) { deploy(tx, swarm.ServiceSpec{Mode: modes(5000, 0)[0]}, "v1") })
	step(w, 1, swarm.TaskStateAssigned, 1001)
	// Tasks of a job's earlier run.
	w = newWorkbench(t, 0, 1)
	job := func(tx *store.Tx) { deploy(tx, swarm.ServiceSpec{Mode: modes(3, 0)[2]}, "v1") }
	w.Write(t, job)
	step(w, 3, swarm.TaskStateRunning, 3)
	w.Write(t, job)
	step(w, 1, swarm.TaskStateShutdown, 2)
	step(w, 2, swarm.TaskStateShutdown, 3)
}

func TestLoops_DrainGoesOnInARollbackOfAllTasksAtOnce(t *testing.T) {
	w := newWorkbench(t, 0, 2)
	spec := swarm.ServiceSpec{Mode: modes(2, 0)[0], UpdateConfig: &swarm.UpdateConfig{Parallelism: 1}, RollbackConfig: &swarm.UpdateConfig{}}
	w.Write(t, func(tx *store.Tx) { deploy(tx, spec, "v1") })
	w.settle()
	w.Write(t, func(tx *store.Tx) {
		for task := range tx.Base().Tasks.All() {
			setState(tx, task, "n0", swarm.TaskStateRunning)
		}
		svc := slices.Collect(tx.Base().Services.All())[0].Clone().(*object.Service)
		svc.UpdateStatus = &swarm.UpdateStatus{State: swarm.UpdateStateRollbackPaused}
		tx.Update(svc)
	})
	w.Write(t, changeNodes(0, 1, drain))
	if w.settle(); w.Snapshot().Tasks.Len() != 4 {
		t.Errorf("%d tasks, want two and their replacements", w.Snapshot().Tasks.Len())
	}
}

// The memory that the loops allocate stands for their work, since it does not depend on the machine.
func TestLoops_WorkDoesNotGrowWithTheService(t *testing.T) {
	needs.Slow(t)
	for mode, name := range []string{"update", "global update", "job"} {
		if small, large := workOfSteps(t, mode, 100), workOfSteps(t, mode, 4000); large > 2*small {
			t.Errorf("%s: %d bytes with 100 slots, %d with 4,000", name, small, large)
		}
	}
}

// workOfSteps returns the bytes that are allocated for 30 steps of an update or a job.
func workOfSteps(t *testing.T, mode, size int) (bytes uint64) {
	t.Helper()
	w := newWorkbench(t, 0, size)
	spec := swarm.ServiceSpec{Mode: modes(uint64(size), 0)[mode]}
	obey := func(tx *store.Tx) {
		for t := range tx.Base().Tasks.All() {
			if !object.Over(t) && t.Status.State != t.DesiredState {
				setState(tx, t, "n0", t.DesiredState)
			}
		}
	}
	w.Write(t, func(tx *store.Tx) { deploy(tx, spec, "v1") })
	for w.Snapshot().Tasks.Len() < size {
		w.settle()
		w.Write(t, obey)
	}
	if !object.IsJob(spec.Mode) {
		w.Write(t, func(tx *store.Tx) { deploy(tx, spec, "v2") })
	}
	w.settle()
	for _, task := range slices.Collect(w.Snapshot().Tasks.All())[:30] {
		if object.IsJob(spec.Mode) {
			obey = func(tx *store.Tx) { setState(tx, task, "", swarm.TaskStateFailed) }
		}
		w.Write(t, obey)
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		w.settle()
		runtime.ReadMemStats(&after)
		bytes += after.TotalAlloc - before.TotalAlloc
	}
	if n := w.Snapshot().Tasks.Len() - size; n < 10 {
		t.Fatalf("only %d tasks were replaced", n)
	}
	return bytes
}
