package scheduler_test

import (
	"fmt"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/manager/scheduler"
	"skep/store"
	"skep/store/object"
	"skep/store/storetest"
)

func BenchmarkPlan(b *testing.B) {
	for _, size := range []struct{ nodes, services, tasks int }{
		{1000, 10, 10_000}, {10_000, 50, 100_000}, {10_000, 1000, 100_000}, {10_000, 500, 1_000_000},
	} {
		b.Run(fmt.Sprintf("nodes=%d/services=%d/tasks=%d", size.nodes, size.services, size.tasks), func(b *testing.B) {
			s := storetest.New(b)
			fill(b, s, size.nodes, func(tx *store.Tx, i int) {
				tx.Create(node(fmt.Sprintf("n%05d", i), func(n *object.Node) { n.Description.Resources.NanoCPUs = 128e9 }))
			})
			var services []*object.Service
			fill(b, s, size.services, func(tx *store.Tx, i int) {
				spec := swarm.ServiceSpec{TaskTemplate: swarm.TaskSpec{
					Resources: &swarm.ResourceRequirements{Reservations: &swarm.Resources{NanoCPUs: 1e9}},
					Placement: &swarm.Placement{Constraints: []string{"node.platform.os==linux"}},
				}}
				spec.Name = fmt.Sprintf("s%d", i)
				services = append(services, store.CreateService(tx, spec, nil))
			})
			for i := range services {
				services[i], _ = s.Snapshot().Services.Get(services[i].ID)
			}
			fill(b, s, size.tasks, func(tx *store.Tx, i int) {
				tx.Create(pending(services[i%size.services], i+1))
			})
			ch := s.Since(0)
			var idle scheduler.Scheduler
			now := time.Now()
			b.ReportAllocs()
			for b.Loop() {
				b.StopTimer()
				idle = scheduler.Scheduler{}
				b.StartTimer()
				c, _ := idle.Plan(nil, ch, now)
				if len(c.Update) != size.tasks || strings.Contains(c.Update[0].(*object.Task).NodeID, " ") {
					b.Fatalf("%d tasks placed, not %d", len(c.Update), size.tasks)
				}
			}
			b.ReportMetric(float64(size.tasks)*float64(b.N)/b.Elapsed().Seconds(), "decisions/s")
			b.ReportMetric(timeToCopy(ch.Snapshot, b.N).Seconds(), "copy-s")
		})
	}
}

// timeToCopy is the limit for a plan: it reads and copies each task, and decides nothing.
func timeToCopy(s *store.Snapshot, runs int) time.Duration {
	began := time.Now()
	for range runs {
		copies := make([]object.Object, 0, s.Tasks.Len())
		for t := range s.Tasks.Ordered(store.ByService) {
			copies = append(copies, t.Clone())
		}
		runtime.KeepAlive(copies)
	}
	return time.Since(began) / time.Duration(runs)
}

func fill(b *testing.B, s *storetest.Local, n int, do func(tx *store.Tx, i int)) {
	b.Helper()
	for i := 0; i < n; i += 500 {
		s.Write(b, func(tx *store.Tx) {
			for j := i; j < min(n, i+500); j++ {
				do(tx, j)
			}
		})
	}
}
