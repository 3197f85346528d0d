package containers

import (
	"maps"
	"sync"
	"time"

	"skep/exec/containers/procs"
)

// shortageTime is how long a container is reported after the kernel has killed one of its processes.
const shortageTime = time.Hour

// shortage remembers the containers in which the kernel's OOM killer has killed a process because the whole machine ran
// out of memory. Most of them keep running, as a server does without one of its workers, so nothing else shows the loss.
type shortage struct {
	index *index
	procs *procs.Table

	mu sync.Mutex // guards what follows
	// machine is the machine's total of OOM kills at the last check. The cgroups are read only if it has changed.
	machine int
	// counts has the last known number of kills in each running container, by its ID.
	counts map[string]int
	// lost has the time of the last kill, by the container's name.
	lost map[string]time.Time
}

// note records a container's total of kills. If that has risen, the container has lost a process now.
func (s *shortage) note(id, name string, count int, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if count <= s.counts[id] {
		return
	}
	if s.counts == nil {
		s.counts, s.lost = map[string]int{}, map[string]time.Time{}
	}
	s.counts[id] = count
	s.lost[name] = now
}

// forgetKills forgets the count of a container whose cgroup is removed.
func (s *shortage) forgetKills(id string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.counts, id)
}

// changed stores the machine's total of kills, and reports whether it differs from the previous one.
func (s *shortage) changed(machine int) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	before := s.machine
	s.machine = machine
	return machine != before
}

// recent forgets the kills that are older than shortageTime, and returns a copy of the others.
func (s *shortage) recent(now time.Time) map[string]time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.lost, func(_ string, at time.Time) bool { return now.Sub(at) >= shortageTime })
	return maps.Clone(s.lost)
}

// noteKills reads a container's total of kills from its cgroup, and records it.
func (s *shortage) noteKills(c *instance) {
	r := c.Record()
	if r.RunsBuildStep() {
		return // the build fails and says why, and no service was harmed
	}
	hasLimit := r.Host.Memory > 0
	s.note(c.id, r.Name, s.procs.KilledForMachine(c.id, hasLimit), time.Now())
}

// OutOfMemory returns, by name, when containers last lost a process because the machine's memory ran
// out, if that was within an hour.
func (s *shortage) OutOfMemory() map[string]time.Time {
	if s.changed(procs.MachineKills()) {
		for _, c := range s.index.all() {
			if c.Status().Running {
				s.noteKills(c)
			}
		}
	}
	return s.recent(time.Now())
}
