package simtest_test

import (
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/labelspec"
	"skep/store/needs"
	"skep/store/object"
	"skep/store/volumes"
)

// TestHandOver checks where the task runs a while after an event. Unless a case says that a machine was harmed,
// [leases] also fails it for a lost write and for a killed task.
func TestHandOver(t *testing.T) {
	needs.Slow(t)
	const untouched, waits, elsewhere = "runs on", "waits", "runs elsewhere"
	others := func(s *swarmed, home int) (all []int) {
		for i := range s.workers {
			if i != home {
				all = append(all, i)
			}
		}
		return all
	}
	for name, c := range map[string]struct {
		event func(s *swarmed, home int)
		after time.Duration
		want  string
	}{
		"shutdown":                  {(*swarmed).handOver, 0, elsewhere},
		"all other machines reboot": {func(s *swarmed, home int) { s.shutDownUnasked(others(s, home)...) }, time.Minute, untouched},
		"shutdown with a move that fails at first": {func(s *swarmed, home int) {
			s.storage.busyUntil.Store(time.Now().Add(15 * time.Second).UnixNano())
			s.handOver(home)
		}, 30 * time.Second, elsewhere},
		"shutdown without a leader": {func(s *swarmed, home int) {
			for i := range s.workers {
				s.cluster.Crash(i)
			}
			s.shutDownUnasked(home)
			s.cluster.Mend()
		}, 6 * time.Minute, waits},
		"flaps": {func(s *swarmed, home int) {
			for range 3 {
				s.cluster.Partition(home)
				time.Sleep(12 * time.Second)
				s.cluster.Mend()
				time.Sleep(10 * time.Second)
			}
		}, time.Minute, untouched},
		"failed disk": {func(s *swarmed, home int) {
			s.leases.harmed.Store(true)
			s.leases.machines[home].diskFailed.Store(time.Now().UnixNano())
		}, 30 * time.Second, elsewhere},
		"failed disk and no standby": {func(s *swarmed, home int) {
			for _, i := range others(s, home) {
				s.workers[i].stop()
			}
			s.leases.machines[home].diskFailed.Store(time.Now().UnixNano())
		}, time.Minute, untouched},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := simulateFailover(t, *first, func(s *swarmed) {
				s.storage.reliable.Store(true)
				time.Sleep(time.Minute) // for the syncs that have failed so far
				runner := func() int { return slices.IndexFunc(s.workers, func(w *worker) bool { return len(w.running()) > 0 }) }
				home := runner()
				before := s.workers[home].running()
				c.event(s, home)
				time.Sleep(c.after)
				got := "was restarted"
				switch now := runner(); {
				case now < 0:
					got = waits
				case now != home:
					got = elsewhere
				case slices.Equal(before, s.workers[home].running()):
					got = untouched
				}
				if got != c.want {
					s.trace.Violate("the task %s, want: %s (%s)", got, c.want, s.unsettled())
				}
				s.mendMachines()
				s.maintain(home, nil, swarm.NodeAvailabilityActive)
				s.rest()
			}, "data", "wal")
			s.trace.Report(t, *first, s.history)
		})
	}
}

func (s *swarmed) maintain(i int, labels map[string]string, availability swarm.NodeAvailability) {
	for range 30 { // until there is a leader
		done := false
		s.write(func(tx *store.Tx) {
			n, _ := tx.Base().Nodes.Get(s.workers[i].node())
			done = maps.Equal(n.Spec.Labels, labels)
			n = object.Copy(n)
			n.Spec.Labels = labels
			n.Spec.Availability = availability
			tx.Update(n)
		})
		if done {
			return
		}
		time.Sleep(time.Second)
	}
}

// shutDownUnasked ends machines in order without a word to the managers, as if they were locked.
func (s *swarmed) shutDownUnasked(machines ...int) {
	s.trace.Log("shut down %v", machines)
	for _, i := range machines {
		m := s.leases.machines[i]
		m.shutdown.CompareAndSwap(nil, new(volumes.Shutdown))
		_, _ = m.dir.NoteShutdown()
	}
	time.Sleep(8 * time.Second) // this network loses every tenth datagram
	for _, i := range machines {
		s.cluster.Crash(i)
		s.leases.machines[i].switchOff()
	}
}

// handOver ends the machine of a home as its node does.
func (s *swarmed) handOver(i int) {
	m := s.leases.machines[i]
	m.shutdown.Store(new(volumes.Shutdown))
	_, _ = m.dir.NoteShutdown()
	s.maintain(i, map[string]string{labelspec.Maintenance: "active"}, swarm.NodeAvailabilityDrain)
	await := func(what string, done func() bool) {
		for range 240 {
			if time.Sleep(time.Second / 4); done() {
				return
			}
		}
		s.trace.Violate("not in time: %s", what)
	}
	await("the task stops", func() bool { return len(m.running()) == 0 })
	d := &volumes.Shutdown{Stopped: map[string]int64{}}
	for _, id := range m.dir.Volumes() {
		d.Stopped[id] = time.Now().UnixNano()
		_ = m.dir.NoteStopped(id, d.Stopped[id])
	}
	m.shutdown.Store(d)
	await("the volumes are handed over", func() bool {
		leader := s.cluster.Leader()
		return leader >= 0 && len(d.Pending(s.cluster.Member(leader).Snapshot(), m.node(), time.Now())) == 0
	})
	s.shutDownUnasked(i)
}
