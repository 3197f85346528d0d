package growthtest

import (
	"fmt"
	"slices"
	"time"

	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"
)

const updateSteps = 101

// create creates a service and returns how long each task took to reach its agent.
func (s *largeSwarm) create(spec swarm.ServiceSpec, tasks int) (took []time.Duration) {
	began := time.Now()
	_, err := s.api.ServiceCreate(s.b.Context(), client.ServiceCreateOptions{Spec: spec})
	check(s.b, err)
	for range tasks {
		took = append(took, s.arrival().Sub(began))
	}
	return took
}

// arrival returns when the next task reached its agent.
func (s *largeSwarm) arrival() (at time.Time) {
	select {
	case at = <-s.agents.assigned:
	case <-time.After(timeout):
		s.b.Fatal("no task arrives")
	}
	return at
}

func (s *largeSwarm) measureSmallServices() {
	s.median("one-task", 31, func(i int) { s.create(spec(fmt.Sprint("one-", i), 1), 1) })
	s.median("overlay", 5, func(i int) {
		attached := spec(fmt.Sprint("overlay-", i), 100)
		_, err := s.api.NetworkCreate(s.b.Context(), attached.Name, client.NetworkCreateOptions{Driver: "overlay"})
		check(s.b, err)
		attached.TaskTemplate.Networks = []swarm.NetworkAttachmentConfig{{Target: attached.Name}}
		s.create(attached, 100)
		s.awaitRunning(attached)
	})
}

func (s *largeSwarm) awaitRunning(spec swarm.ServiceSpec) (found swarm.Service) {
	s.until(func() bool {
		list, err := s.api.ServiceList(s.b.Context(), client.ServiceListOptions{Status: true, Filters: client.Filters{}.Add("name", spec.Name)})
		check(s.b, err)
		found = list.Items[0]
		return found.ServiceStatus.RunningTasks == *spec.Mode.Replicated.Replicas
	})
	return found
}

// measureLargeService creates services with a task for each worker, and updates the last.
func (s *largeSwarm) measureLargeService() {
	var last swarm.Service
	seconds := map[string][]float64{}
	for i := range 3 {
		n, began, used := len(s.workers), time.Now(), s.leader.ProcessorTime(s.b)
		each := spec(fmt.Sprint("each-", i), uint64(n))
		p99 := s.create(each, n)[n*99/100]
		last = s.awaitRunning(each)
		took := time.Since(began).Seconds()
		for name, v := range map[string]float64{
			"each-p99-s": p99.Seconds(), "each-running-s": took, "each-leader-s": (s.leader.ProcessorTime(s.b) - used).Seconds() - s.idle*took,
		} {
			seconds[name] = append(seconds[name], v)
		}
	}
	for name, all := range seconds {
		slices.Sort(all)
		s.b.ReportMetric(all[len(all)/2], name)
	}
	last.Spec.TaskTemplate.ForceUpdate++
	_, err := s.api.ServiceUpdate(s.b.Context(), last.ID, client.ServiceUpdateOptions{Version: last.Version, Spec: last.Spec})
	check(s.b, err)
	s.median("update-step", updateSteps, func(int) { s.arrival() })
	s.time("remove", func() { s.remove(last) })
	for len(s.agents.assigned) > 0 {
		s.arrival() // further steps of the update
	}
}

// remove returns when the tasks of the service are gone.
func (s *largeSwarm) remove(svc swarm.Service) {
	_, err := s.api.ServiceRemove(s.b.Context(), svc.ID, client.ServiceRemoveOptions{})
	check(s.b, err)
	s.until(func() bool { return int(s.agents.removed.Load()) >= len(s.workers)+updateSteps })
}
