package manager_test

import (
	"fmt"
	"maps"
	"runtime"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/manager/enforcer"
	"skep/appliance/manager/loop"
	"skep/appliance/manager/scheduler"
	"skep/store"
	"skep/store/needs"
	"skep/store/object"
)

// metered is a workbench with a scheduler, an enforcer and agents that obey at once.
// The memory that the loops allocate stands for their work, since it does not depend on the machine.
type metered struct {
	*workbench
	// bytes are by step and loop.
	bytes map[string]uint64
	step  string
}

func newMetered(t *testing.T, nodes int) *metered {
	t.Helper()
	m := &metered{workbench: newWorkbench(t, 0, nodes), bytes: map[string]uint64{}}
	m.loops = append(m.loops, &stepped{plan: new(scheduler.Scheduler).Plan}, &stepped{plan: enforcer.New()})
	for i, name := range []string{"orchestrator", "reaper", "allocator", "scheduler", "enforcer"} {
		m.loops[i].plan = m.meter(name, m.loops[i].plan)
	}
	m.loops = append(m.loops, &stepped{plan: obey})
	return m
}

func (m *metered) meter(name string, plan loop.Plan) loop.Plan {
	return func(prev *store.Snapshot, ch store.Changes, now time.Time) (loop.Changes, time.Time) {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		c, next := plan(prev, ch, now)
		runtime.ReadMemStats(&after)
		m.bytes[m.step+": "+name] += after.TotalAlloc - before.TotalAlloc
		return c, next
	}
}

// obey brings assigned tasks into their desired states.
func obey(_ *store.Snapshot, ch store.Changes, now time.Time) (c loop.Changes, _ time.Time) {
	for t := range ch.Snapshot.Tasks.Ordered(store.Unsettled) {
		want := t.DesiredState
		if object.Ended(want) {
			want = swarm.TaskStateShutdown
		}
		if object.Rank(t.Status.State) >= object.Rank(swarm.TaskStateAssigned) && t.Status.State != want {
			c.Update = append(c.Update, withState(t, "", want))
		}
	}
	return c, time.Time{}
}

// do makes a change, and runs the loops until nothing changes for a minute.
func (m *metered) do(step string, tasks int, change func(*store.Tx)) {
	m.t.Helper()
	m.step = step
	m.Write(m.t, change)
	for last := uint64(0); last != m.Snapshot().Index; m.settle() {
		last = m.Snapshot().Index
		time.Sleep(time.Minute)
	}
	if got := m.Snapshot().Tasks.Len(); got != tasks {
		m.t.Fatalf("%s: %d tasks with their history, want %d", step, got, tasks)
	}
}

// changeNodes changes the nodes from first to before end.
func changeNodes(first, end int, change func(*swarm.NodeSpec)) func(*store.Tx) {
	return func(tx *store.Tx) {
		for i := first; i < end; i++ {
			n, _ := tx.Base().Nodes.Get(fmt.Sprint("n", i))
			n = n.Clone().(*object.Node)
			change(&n.Spec)
			tx.Update(n)
		}
	}
}

func drain(s *swarm.NodeSpec) { s.Availability = swarm.NodeAvailabilityDrain }

func removeService(tx *store.Tx) {
	for svc := range tx.Base().Services.All() {
		tx.Delete(svc)
	}
}

func service(mode, size int, parallelism uint64, image string) func(*store.Tx) {
	spec := swarm.ServiceSpec{Mode: modes(uint64(size), 0)[mode], UpdateConfig: &swarm.UpdateConfig{Parallelism: parallelism}}
	spec.TaskTemplate.Placement = &swarm.Placement{Constraints: []string{"node.labels.zone!=b"}}
	return func(tx *store.Tx) { deploy(tx, spec, image) }
}

// checkGrowth compares the work for each task in two lives of a service, one eight times as large.
func checkGrowth(t *testing.T, size int, life func(t *testing.T, size int) *metered) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		small, large := life(t, size).bytes, life(t, 8*size).bytes
		for _, key := range slices.Sorted(maps.Keys(large)) {
			// The allowance is for maps and slices, which grow in steps.
			if a, b := small[key]/uint64(size), large[key]/uint64(8*size); b > a*3/2+100 {
				t.Errorf("%s: %d bytes for each of %d tasks, but %d for each of %d", key, a, size, b, 8*size)
			}
		}
	})
}

func TestGrowth_ChangesOfAllTasksAtOnce(t *testing.T) {
	needs.Long(t)
	checkGrowth(t, 2000, func(t *testing.T, size int) *metered {
		t.Helper()
		m := newMetered(t, 1000)
		m.do("create", size, service(0, size, 0, "v1"))
		m.do("update", 2*size, service(0, size, 0, "v2"))
		m.do("scale down", size, service(0, size/2, 0, "v2"))
		m.do("remove", 0, removeService)
		return m
	})
}

func TestGrowth_GlobalService(t *testing.T) {
	needs.Long(t)
	checkGrowth(t, 2000, func(t *testing.T, size int) *metered {
		t.Helper()
		m := newMetered(t, size)
		m.do("create", size, service(1, size, 0, "v1"))
		return m
	})
}

func TestGrowth_MovesOfOneTaskAtATime(t *testing.T) {
	needs.Long(t)
	checkGrowth(t, 100, func(t *testing.T, size int) *metered {
		t.Helper()
		m := newMetered(t, size)
		m.do("create", size, service(0, size, 1, "v1"))
		m.do("drain", size+size/2, changeNodes(0, size/2, drain))
		m.do("evict", 2*size, changeNodes(size/2, size*3/4, func(s *swarm.NodeSpec) { s.Labels = map[string]string{"zone": "b"} }))
		// It chooses among all nodes each time.
		delete(m.bytes, "drain: scheduler")
		delete(m.bytes, "evict: scheduler")
		return m
	})
}

// After an election all nodes are unknown, and they return one by one.
func TestGrowth_NodesReturnToANewLeader(t *testing.T) {
	needs.Long(t)
	checkGrowth(t, 100, func(t *testing.T, size int) *metered {
		t.Helper()
		m := newMetered(t, size)
		m.do("create", size, service(0, size, 0, "v1"))
		for _, state := range []swarm.NodeState{swarm.NodeStateUnknown, swarm.NodeStateReady} {
			for n := range m.Snapshot().Nodes.All() {
				n = object.Copy(n)
				n.Status.State = state
				m.do(string(state), size, func(tx *store.Tx) { tx.Update(n) })
			}
		}
		return m
	})
}
