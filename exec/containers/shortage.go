package containers

import (
	"context"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/moby/moby/api/types/events"

	"skep/exec/containers/crashes"
	"skep/exec/containers/execs"
	"skep/exec/containers/procs"
	"skep/store/pace"
)

const (
	// shortageTime is how long a container is reported after the kernel has killed one of its processes.
	shortageTime = time.Hour
	// killWatchEvery is how often the machine's total of OOM kills is read while containers run.
	killWatchEvery = time.Second
	// survivalTime is how long a container must outlive a kill for that to be the loss of a child, and not its crash.
	survivalTime = 3 * time.Second
)

// shortage watches for the kernel's OOM kills in containers. Most containers keep running after one, as a server does
// without one of its workers, so nothing else shows the loss.
//
// It polls one counter of the machine. The kernel's notifications would cost each container file descriptors, and
// differ between the versions of cgroups.
type shortage struct {
	index  *index
	procs  *procs.Table
	events execs.Publisher
	ledger *crashes.Ledger
	// watched counts the running containers, and wake tells the watcher of a new one.
	watched atomic.Int64
	wake    chan struct{}

	// checking is held from reading a cgroup until its event is published, so that each kill has one event, and that
	// precedes the container's end.
	checking sync.Mutex
	// pending is guarded by checking. It has the kills at a container's own limit until survivalTime has passed.
	pending map[string]crashes.Failure

	mu sync.Mutex // guards what follows
	// machine is the machine's total of OOM kills at the last check. The cgroups are read only if it has changed.
	machine int
	// counts has the last known number of kills in each running container, by its ID.
	counts map[string]int
	// lost has the time of the last kill for which the machine's memory ran out, by the container's name.
	lost map[string]time.Time
}

// added stores a container's total of kills, and returns by how many that has risen.
func (s *shortage) added(id string, count int) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	before := s.counts[id]
	if count <= before {
		return 0
	}
	if s.counts == nil {
		s.counts = map[string]int{}
	}
	s.counts[id] = count
	return count - before
}

// noteLoss records that a container has lost a process because the machine's memory ran out.
func (s *shortage) noteLoss(name string, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.lost == nil {
		s.lost = map[string]time.Time{}
	}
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

// skipEarlierKills keeps the kills in an adopted container from being reported again.
func (s *shortage) skipEarlierKills(id string) {
	if s.machine > 0 { // the watcher does not run yet
		count, _ := s.procs.Kills(id, 0)
		s.added(id, count)
	}
}

// noteKillsLocked reads a container's cgroup, and reports whether it has new kills. The caller holds checking.
func (s *shortage) noteKillsLocked(c *instance) bool {
	r := c.Record()
	count, atLimit := s.procs.Kills(c.id, r.Host.Memory)
	if s.added(c.id, count) == 0 {
		return false
	}
	_, isPending := s.pending[c.id]
	switch {
	case r.RunsBuildStep(): // the build fails and says why, and no service was harmed
	case !atLimit:
		s.noteLoss(r.Name, time.Now())
	case r.Host.Memory > 0 && !isPending: // without a limit, it was that of a cgroup which the container has made
		f := failureOf(&r, time.Now())
		f.Killed = true
		f.Limit = r.Host.Memory
		s.pending[c.id] = f
	}
	return true
}

// noteLastKills reports whether a container that has ended has kills without an event.
func (s *shortage) noteLastKills(c *instance) bool {
	s.checking.Lock()
	defer s.checking.Unlock()
	defer delete(s.pending, c.id)
	return s.noteKillsLocked(c)
}

// checkKills publishes an event for each running container with new kills.
func (s *shortage) checkKills() {
	s.checking.Lock()
	defer s.checking.Unlock()
	for id, f := range s.pending {
		if time.Since(f.At) >= survivalTime {
			s.ledger.Add(f)
			delete(s.pending, id)
		}
	}
	if !s.changed(procs.MachineKills()) {
		return
	}
	for _, c := range s.index.all() {
		if c.Status().Running && s.noteKillsLocked(c) {
			s.events.Container(c, events.ActionOOM)
		}
	}
}

// beginWatch keeps the watcher running until the caller calls done.
func (s *shortage) beginWatch() (done func()) {
	s.watched.Add(1)
	select {
	case s.wake <- struct{}{}:
	default:
	}
	return func() { s.watched.Add(-1) }
}

// watchKills checks for kills until ctx ends. It has no timer while no container runs.
func (s *shortage) watchKills(ctx context.Context) {
	for {
		select {
		case <-s.wake:
		case <-ctx.Done():
			return
		}
		for s.watched.Load() > 0 && pace.Pause(ctx, killWatchEvery) == nil {
			s.checkKills()
		}
	}
}

// OutOfMemory returns, by name, when containers last lost a process because the machine's memory ran
// out, if that was within an hour.
func (s *shortage) OutOfMemory() map[string]time.Time {
	s.checkKills()
	return s.recent(time.Now())
}
