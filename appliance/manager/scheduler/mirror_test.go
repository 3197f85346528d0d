package scheduler_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/manager/loop"
	"skep/appliance/manager/scheduler"
	"skep/store"
	"skep/store/needs"
	"skep/store/object"
	"skep/store/storetest"
)

// Whatever changes, and whichever writes fail.
func TestPlan_AfterChangesIsThatOfANewScheduler(t *testing.T) {
	needs.Slow(t)
	assigned := func(c loop.Changes) map[string]string {
		nodes := map[string]string{}
		for _, o := range c.Update {
			if task := o.(*object.Task); task.NodeID != "" {
				nodes[task.ID] = task.NodeID
			}
		}
		return nodes
	}
	placed := 0
	for seed := range uint64(30) {
		r, s, now := rand.New(rand.NewPCG(seed, 0)), storetest.New(t), time.Now()
		s.Write(t, func(tx *store.Tx) {
			for i := range 3 {
				store.CreateService(tx, swarm.ServiceSpec{Annotations: swarm.Annotations{Name: fmt.Sprint("s", i)}, TaskTemplate: swarm.TaskSpec{
					Resources: &swarm.ResourceRequirements{Reservations: &swarm.Resources{NanoCPUs: int64(i) * 1e9}},
					Placement: &swarm.Placement{MaxReplicas: uint64(i + 1)},
				}}, nil)
			}
		})
		var following scheduler.Scheduler
		var after uint64
		for step := range 200 {
			s.Write(t, func(tx *store.Tx) { changeAtRandom(r, tx, step+1) })
			if r.IntN(2) == 0 {
				continue
			}
			ch := s.Since(after)
			got, _ := following.Plan(nil, ch, now)
			want, _ := new(scheduler.Scheduler).Plan(nil, s.Since(0), now)
			if !maps.Equal(assigned(got), assigned(want)) {
				t.Fatalf("seed %d, step %d: got %v, want %v", seed, step, assigned(got), assigned(want))
			}
			placed += len(assigned(got))
			written := got.Update[:r.IntN(len(got.Update)+1)]
			s.Write(t, func(tx *store.Tx) {
				for _, o := range written {
					tx.Update(o)
				}
			})
			if len(written) == len(got.Update) {
				after = ch.Snapshot.Index
			}
		}
	}
	if placed < 1000 {
		t.Errorf("only %d tasks were placed", placed)
	}
}

func changeAtRandom(r *rand.Rand, tx *store.Tx, slot int) {
	tasks := slices.SortedFunc(tx.Base().Tasks.All(), func(a, b *object.Task) int { return a.Slot - b.Slot })
	n := node(fmt.Sprint("n", r.IntN(8)), func(n *object.Node) { n.Description.Resources.NanoCPUs = r.Int64N(6e9) })
	old, exists := tx.Base().Nodes.Get(n.ID)
	switch what := r.IntN(10); {
	case what < 3 && !exists:
		tx.Create(n)
	case what == 0:
		tx.Delete(old)
	case what < 3:
		n.Meta = old.Meta
		tx.Update(n)
	case what < 7 || len(tasks) == 0:
		service, _ := tx.Base().Services.Find(fmt.Sprint("s", r.IntN(3)))
		tx.Create(pending(service, slot))
	case what == 7:
		t := tasks[r.IntN(len(tasks))].Clone().(*object.Task)
		t.DesiredState = swarm.TaskStateShutdown
		tx.Update(t)
	default:
		tx.Delete(tasks[r.IntN(len(tasks))])
	}
}
