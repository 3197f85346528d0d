package simtest_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/needs"
	"skep/store/object"
	"skep/store/storetest"
)

// TestFailover lets volumes fail over by themselves, with nobody typing. See [leases] for what must hold.
// With every third seed only processes fail. In the end the service runs, and is ready to fail over.
func TestFailover(t *testing.T) {
	needs.Slow(t)
	var mu sync.Mutex
	did, runs := map[string]int{}, max(seedCount()/33, 2) // each is long
	t.Cleanup(func() {
		t.Log(did)
		// A few seeds may draw only harmless faults. The first subtest does not depend on chance.
		if runs >= 16 && (did["failover"] == 0 || did["fence"] == 0) {
			t.Errorf("no simulation came to a failover, or to the end of a lease: %v", did)
		}
	})
	t.Run("the home is cut off", func(t *testing.T) {
		t.Parallel()
		// One volume: if the cut falls between the syncs of two, their copies differ in age and are not promoted.
		s := simulateFailover(t, *first, (*swarmed).cutOffHome, "data")
		s.trace.Report(t, *first, s.history)
		if did := s.storage.did; did["failover"] == 0 || did["fence"] == 0 {
			t.Errorf("want a failover and a fenced task, got %v", did)
		}
	})
	for seed := *first; seed < *first+runs; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			s := simulateFailover(t, seed, (*swarmed).harmAndMend, "data", "wal")
			s.trace.Report(t, seed, s.history)
			mu.Lock()
			defer mu.Unlock()
			for what, n := range s.storage.did {
				did[what] += n
			}
		})
	}
}

func TestFailover_CatchesAHomeWhoseClockIsSetBack(t *testing.T) {
	s := simulateFailover(t, 1, func(s *swarmed) {
		home := slices.IndexFunc(s.workers, func(w *worker) bool { return len(w.running()) > 0 })
		s.leases.harmed.Store(true)
		s.cluster.Partition(home)
		s.leases.machines[home].booted.Add(int64(5 * time.Minute))
		time.Sleep(3 * time.Minute)
		s.cluster.Mend()
	}, "data")
	if !slices.ContainsFunc(s.trace.Violations(), func(bad string) bool { return strings.Contains(bad, "at one time") }) {
		t.Errorf("two writers are not noticed: %q", s.trace.Violations())
	}
}

func simulateFailover(t *testing.T, seed uint64, faults func(*swarmed), names ...string) *swarmed {
	t.Helper()
	s := &swarmed{seed: seed, dir: directory(t), history: storetest.NewHistory()}
	s.storage = newStorage(s)
	s.leases = &leases{s: s, leaders: map[string]func([]byte, func([]byte)){}}
	storetest.Bubble(t, func(t *testing.T) {
		t.Helper()
		s.begin(t)
		defer s.end()
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		go s.leases.run(ctx)        // until stop
		time.Sleep(2 * time.Second) // until the nodes have reported their format levels
		s.failsOver("pg", names...)
		for range 300 { // until it is ready to fail over
			if time.Sleep(time.Second); s.unsettled() == "" {
				break
			}
		}
		faults(s)
	})
	return s
}

// cutOffHome isolates the node that runs the task for longer than its lease.
func (s *swarmed) cutOffHome() {
	s.leases.harmed.Store(true)
	s.cluster.Partition(slices.IndexFunc(s.workers, func(w *worker) bool { return len(w.running()) > 0 }))
	time.Sleep(2 * time.Minute)
	s.mendMachines()
	s.rest()
}

func (s *swarmed) harmAndMend() {
	for range 4 {
		time.Sleep(time.Duration(5+s.rng.IntN(30)) * time.Second)
		for range 1 + s.rng.IntN(2) {
			if s.seed%3 == 0 || s.rng.IntN(4) == 0 {
				s.harmProcess()
			} else {
				s.harmMachine()
			}
			time.Sleep(time.Duration(1+s.rng.IntN(45_000)) * time.Millisecond)
		}
		s.mendMachines()
	}
	s.rest()
}

// failsOver creates a service whose volumes fail over.
func (s *swarmed) failsOver(name string, names ...string) {
	spec := swarm.ServiceSpec{Mode: swarm.ServiceMode{Replicated: &swarm.ReplicatedService{Replicas: new(uint64(1))}}}
	spec.Name, spec.TaskTemplate.ContainerSpec = name, &swarm.ContainerSpec{Image: "img"}
	options := map[string]string{"copies": fmt.Sprint(2 + s.rng.IntN(2)), "every": "5s", "failover": "auto", "max_loss": maxLoss.String()}
	if s.rng.IntN(2) == 0 {
		delete(options, "every") // it is then synced whenever it changes
	}
	for _, v := range names {
		spec.TaskTemplate.ContainerSpec.Mounts = append(spec.TaskTemplate.ContainerSpec.Mounts, mount.Mount{Type: mount.TypeVolume, Source: v, Target: "/" + v})
	}
	s.write(func(tx *store.Tx) {
		for _, v := range names {
			tx.Create(&object.Volume{ID: "id-" + v, Name: v, Options: options})
		}
		store.CreateService(tx, spec, nil)
		c := object.Copy(tx.Base().Cluster())
		c.Format = object.BaseFormat
		tx.Update(c)
	})
	s.made++
}

// victim returns the number of a machine: mostly one that runs a task.
func (s *swarmed) victim() int {
	for i, w := range s.workers {
		if len(w.running()) > 0 && s.rng.IntN(4) != 0 {
			return i
		}
	}
	return s.rng.IntN(len(s.workers))
}

// harmProcess ends the process of one node or of all, as an upgrade or a crash does. Keepers go on.
func (s *swarmed) harmProcess() {
	one, all := s.victim(), s.rng.IntN(3) == 0
	s.trace.Log("end the process of %s; of all: %t", s.cluster.Name(one), all)
	for i, w := range s.workers {
		if all || i == one {
			s.cluster.Crash(i)
			w.stop()
		}
	}
}

func (s *swarmed) harmMachine() {
	s.leases.harmed.Store(true)
	i, j := s.victim(), s.rng.IntN(len(s.workers))
	a, b := s.cluster.Name(i), s.cluster.Name(j)
	switch s.rng.IntN(9) {
	case 7:
		s.trace.Log("fail the disk of %s", a)
		s.leases.machines[i].diskFailed.Store(time.Now().UnixNano())
	case 8:
		s.shutDownUnasked(i, j)
	case 0, 1:
		s.trace.Log("switch off %s", a)
		s.cluster.Crash(i)
		s.leases.machines[i].switchOff()
	case 2, 3, 4:
		s.trace.Log("cut off %s", a)
		s.cluster.Partition(i)
	case 5:
		s.trace.Log("cut off %s and %s", a, b)
		s.cluster.Partition(i, j)
	default:
		s.trace.Log("cut %s to %s", a, b)
		s.cluster.Net.Cut(a, b, a != b)
	}
}

func (s *swarmed) mendMachines() {
	s.trace.Log("mend")
	s.cluster.Mend()
	for _, m := range s.leases.machines {
		m.diskFailed.Store(0)
		m.switchOn()
		m.boot()
	}
}
