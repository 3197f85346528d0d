package simtest_test

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/wire/volumerpc"
	"skep/store"
	"skep/store/needs"
	"skep/store/object"
	"skep/store/storetest"
	"skep/store/volumes"
)

const volumeWorkers = 4

// TestVolumes moves, promotes and restores volumes under cuts and crashes. See [storage] for what
// must hold. In the end each service runs, and each volume has its copies.
func TestVolumes(t *testing.T) {
	var mu sync.Mutex
	did, runs := map[string]int{}, max(seedCount()/10, 2) // each is long
	t.Cleanup(func() {
		t.Log(did)
		for _, what := range []string{"live", "instant", "final", "demote", "set aside", "activate copy", "promote"} {
			if did[what] == 0 && runs >= 16 {
				t.Errorf("no simulation came to %q", what)
			}
		}
	})
	for seed := *first; seed < *first+runs; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			s := simulateVolumes(t, seed, bugs{})
			s.trace.Report(t, seed, s.history)
			mu.Lock()
			defer mu.Unlock()
			for what, n := range s.storage.did {
				did[what] += n
			}
		})
	}
}

func TestVolumes_CatchesALazyMove(t *testing.T) {
	needs.Slow(t)
	for seed := range uint64(20) {
		for _, bad := range simulateVolumes(t, seed+1, bugs{lazy: true}).trace.Violations() {
			if strings.Contains(bad, "writes, and epoch") {
				return
			}
		}
	}
	t.Error("not noticed in 20 simulations")
}

func simulateVolumes(t *testing.T, seed uint64, seeded bugs) *swarmed {
	t.Helper()
	s := &swarmed{seed: seed, bugs: seeded, dir: directory(t), history: storetest.NewHistory()}
	s.storage = newStorage(s)
	storetest.Bubble(t, func(t *testing.T) {
		t.Helper()
		s.begin(t)
		defer s.end()
		time.Sleep(2 * time.Second) // until the nodes have reported their format levels
		s.stateful("pg", "data", "wal")
		s.stateful("kv", "keys")
		for end := time.Now().Add(3 * length); time.Now().Before(end); {
			time.Sleep(time.Duration(200+s.rng.IntN(2500)) * time.Millisecond)
			if s.rng.IntN(8) == 0 {
				s.cluster.Disturb(s.rng)
			}
			s.storage.write()
			s.actOnVolumes()
		}
		s.rest()
	})
	return s
}

// stateful creates a service with volumes.
func (s *swarmed) stateful(name string, names ...string) {
	spec := swarm.ServiceSpec{Mode: swarm.ServiceMode{Replicated: &swarm.ReplicatedService{Replicas: new(uint64(1))}}}
	spec.Name, spec.TaskTemplate.ContainerSpec = name, &swarm.ContainerSpec{Image: "img"}
	options := map[string]string{"backup": "secret0", "schedule": "* * * * *"}
	if copies := 1 + s.rng.IntN(3); copies > 1 {
		options["copies"], options["every"] = fmt.Sprint(copies), "5s"
	}
	for _, v := range names {
		spec.TaskTemplate.ContainerSpec.Mounts = append(spec.TaskTemplate.ContainerSpec.Mounts, mount.Mount{Type: mount.TypeVolume, Source: v, Target: "/" + v})
	}
	s.write(func(tx *store.Tx) {
		for _, v := range names {
			tx.Create(&object.Volume{ID: "id-" + v, Name: v, Options: options, Target: "secret0"})
		}
		store.CreateService(tx, spec, nil)
	})
	s.made++
}

// actOnVolumes is something that operators do to volumes, or that happens to a worker.
func (s *swarmed) actOnVolumes() {
	w := s.workers[s.rng.IntN(len(s.workers))]
	switch s.rng.IntN(24) {
	case 0, 1, 2:
		s.ask("move", w, func(tx *store.Tx, v *object.Volume, n *object.Node) error {
			_, err := volumes.Move(tx, v, n, volumes.MoveOptions{}, time.Now())
			return err
		})
	case 3:
		s.ask("cancel", w, func(tx *store.Tx, v *object.Volume, _ *object.Node) error { return volumes.Cancel(tx, v, time.Now()) })
	case 4, 5, 6:
		s.ask("promote", w, s.promote)
	case 7:
		s.ask("restore", w, s.restore)
	case 8:
		s.availability(w, swarm.NodeAvailabilityDrain)
	case 9, 10:
		s.availability(w, swarm.NodeAvailabilityActive)
	case 11, 12:
		s.trace.Log("switch off %s", w.node())
		w.stop()
		w.halt()
		w.plane.clear()
	case 13:
		s.trace.Log("restart agent of %s", w.node())
		w.stop()
		w.boot()
	case 14:
		s.trace.Log("cut off %s", w.node())
		for i := range s.cluster.Size() {
			s.cluster.Net.Cut(s.cluster.Name(i), w.host, true)
		}
	case 15:
		s.trace.Log("heal")
		s.cluster.Heal()
	case 16, 17, 18:
		s.trace.Log("start %s", w.node())
		w.boot()
	case 19:
		s.change("update", func(_ *store.Tx, spec *swarm.ServiceSpec) { spec.TaskTemplate.ForceUpdate++ })
	}
}

// ask makes a user's request about one of the volumes and a worker. It may be refused.
func (s *swarmed) ask(what string, w *worker, do func(*store.Tx, *object.Volume, *object.Node) error) {
	s.write(func(tx *store.Tx) {
		all := slices.Collect(tx.Base().Volumes.All())
		n, ok := tx.Base().Nodes.Get(w.node())
		if len(all) == 0 || !ok {
			return
		}
		v := all[s.rng.IntN(len(all))]
		err := do(store.Begin(tx.Base()), v, n) // a refused request may have begun to fill its transaction
		if s.trace.Log("%s %s/%d, %s: %v", what, v.Name, v.Epoch, n.ID, err); err == nil {
			_ = do(tx, v, n)
		}
	})
}

func (s *swarmed) promote(tx *store.Tx, v *object.Volume, _ *object.Node) error {
	var dirs []volumes.DataDir
	for n := range tx.Base().Nodes.All() {
		dirs = append(dirs, volumes.Recorded(tx.Base(), n.ID)...)
	}
	ps, err := volumes.Promotions(tx.Base(), v, dirs, volumes.Choice{})
	for _, p := range ps {
		tx.Update(volumes.Promoted(tx.Base(), p, dirs))
	}
	s.storage.locked(func() {
		for _, p := range ps {
			s.storage.agreed[volumerpc.Ref{ID: p.Volume.ID, Name: p.Volume.Name, Epoch: p.Volume.Epoch + 1}] = true
			s.storage.did["promote"]++
		}
	})
	return err
}

func (s *swarmed) restore(tx *store.Tx, v *object.Volume, n *object.Node) error {
	if v.Backup.Last == nil {
		return fmt.Errorf("%s has no backup", v.Name)
	}
	return volumes.Restore(tx, v, n, object.VolumeRestore{Target: v.Target, Volume: v.Name, Snapshot: v.Backup.Last.ID}, time.Now())
}

// unsettledVolumes is unsettled for volumes. It reunites those of one task, as a user would after
// restoring or promoting only one of them.
func (s *swarmed) unsettledVolumes(snap *store.Snapshot) string {
	usage := volumes.NewUsage(snap)
	for v := range snap.Volumes.All() {
		if v.Home == "" || v.Origin != "" || v.Move != nil || cmp.Or(v.Error, v.Rival) != "" {
			return fmt.Sprintf("volume %+v with move %+v", v, v.Move)
		}
		if slices.ContainsFunc(usage.Group(v), func(m *object.Volume) bool { return m.Home != v.Home }) {
			n, _ := snap.Nodes.Get(v.Home)
			s.write(func(tx *store.Tx) { _, _ = volumes.Move(tx, v, n, volumes.MoveOptions{}, time.Now()) })
			return "volume " + v.Name + " is apart from its group"
		}
		if s.leases != nil && (v.NoFailover != "" || v.Lease == nil || !v.Lease.Held) {
			return fmt.Sprintf("volume %s is not ready to fail over: %s", v.Name, v.NoFailover)
		}
		whole := 1
		for _, c := range v.Copies {
			if c.Until == 0 && c.Epoch == v.Epoch && time.Since(time.Unix(0, c.Taken)) < 20*time.Second {
				whole++
			}
		}
		if whole != volumes.OptionsOf(v).Copies || s.storage.strays(v) {
			return fmt.Sprintf("volume %+v has %d whole copies, or a directory that it does not list", v, whole)
		}
	}
	return ""
}

// strays reports whether a node has a directory that the record does not know.
func (st *storage) strays(v *object.Volume) (found bool) {
	st.locked(func() {
		for at, d := range st.dirs {
			listed := at.node == v.Home && d.Role == volumerpc.Home || volumes.CopyOn(v, at.node) != nil && d.Role == volumerpc.Copy
			found = found || at.volume == v.ID && !listed
		}
	})
	return found
}
