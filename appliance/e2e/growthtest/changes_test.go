package growthtest

import (
	"fmt"
	"time"

	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"

	"skep/store/ident"
)

const (
	updateSteps = 101
	// startedTasks is the same for all sizes, so that each has its share of garbage collections.
	startedTasks = 30_000
)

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

// measureUpdate takes some steps of the update of a service with a task for each worker.
func (s *largeSwarm) measureUpdate() {
	each := spec("updated", uint64(len(s.workers)))
	s.create(each, len(s.workers))
	svc := s.awaitRunning(each)
	svc.Spec.TaskTemplate.ForceUpdate++
	_, err := s.api.ServiceUpdate(s.b.Context(), svc.ID, client.ServiceUpdateOptions{Version: svc.Version, Spec: svc.Spec})
	check(s.b, err)
	s.median("update-step", updateSteps, func(int) { s.arrival() })
	s.remove(svc, len(s.workers)+updateSteps)
}

func (s *largeSwarm) dropArrivals() {
	for len(s.agents.assigned) > 0 {
		s.arrival()
	}
}

// measureLargeServices gives each worker a task by one service, and with tenths also by ten in
// turn. The two differ only in the size of a change: the swarm and its heartbeats are the same.
func (s *largeSwarm) measureLargeServices(tenths bool) {
	rounds, seconds := startedTasks/len(s.workers), map[string]float64{}
	for range rounds {
		s.startAndRemove("each", 1, seconds)
		if tenths {
			s.startAndRemove("tenth", 10, seconds)
		}
	}
	for name, sum := range seconds {
		s.b.ReportMetric(sum/float64(rounds), name+"-s")
	}
}

// startAndRemove divides a task for each worker among services, and adds to seconds what one takes.
func (s *largeSwarm) startAndRemove(name string, services int, seconds map[string]float64) {
	add := func(what string, all float64) { seconds[name+"-"+what] += all / float64(services) }
	var all []swarm.Service
	size, began, used := len(s.workers)/services, time.Now(), s.leader.ProcessorTime(s.b)
	for range services {
		next := spec(ident.NewID(), uint64(size))
		add("p99", s.create(next, size)[size*99/100].Seconds())
		all = append(all, s.awaitRunning(next))
	}
	took := time.Since(began).Seconds()
	add("running", took)
	add("leader", (s.leader.ProcessorTime(s.b)-used).Seconds()-s.idle*took)
	began = time.Now()
	for _, svc := range all {
		s.remove(svc, size)
	}
	add("remove", time.Since(began).Seconds())
}

// remove returns when so many tasks are gone.
func (s *largeSwarm) remove(svc swarm.Service, tasks int) {
	s.agents.removed.Store(0)
	_, err := s.api.ServiceRemove(s.b.Context(), svc.ID, client.ServiceRemoveOptions{})
	check(s.b, err)
	s.until(func() bool { return int(s.agents.removed.Load()) >= tasks })
}
