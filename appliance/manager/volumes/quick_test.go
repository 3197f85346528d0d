package volumes

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/wire/volumerpc"
	"skep/store"
	"skep/store/object"
	"skep/store/storetest"
)

// quickSwarm plays the nodes a, which is the home of all volumes, and b for a running loop.
type quickSwarm struct {
	volumerpc.Nodes
	store *storetest.Local
	refs  []volumerpc.Ref
	// options are those of every volume, and inherited the swarm's defaults.
	options, inherited map[string]string
	// syncTime is how long a sync takes.
	syncTime time.Duration
	// together has a service mount pg and wal.
	together bool
	// idle keeps the volumes from changing, and old makes a a node of version 1.2.0.
	idle, old bool

	mu sync.Mutex
	// fails is the error of syncs.
	fails error
	// slow has the lengths of the next syncs, in place of syncTime.
	slow []time.Duration
	// taken has the snapshot times of the copies, and syncs the names of the volumes that were sent.
	taken map[string]int64
	syncs []string
	polls int
}

func (w *quickSwarm) List(_ context.Context, node string, _ ...string) (volumerpc.Inventory, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.polls++
	inventory := volumerpc.Inventory{Free: 1 << 30}
	for i, ref := range w.refs {
		if node == "a" {
			inventory.Held = append(inventory.Held, volumerpc.Held{Ref: ref, Role: volumerpc.Home, Size: int64(1000 - i), Files: 1})
		} else if w.taken[ref.ID] != 0 {
			inventory.Held = append(inventory.Held, volumerpc.Held{Ref: ref, Role: volumerpc.Copy, Taken: w.taken[ref.ID]})
		}
	}
	return inventory, nil
}

func (w *quickSwarm) Copy(_ context.Context, r volumerpc.SyncRequest, _ volumerpc.Progress) (volumerpc.Result, error) {
	taken := r.At
	if taken == 0 {
		taken = time.Now().UnixNano()
	}
	time.Sleep(w.nextSyncTime())
	w.mu.Lock()
	defer w.mu.Unlock()
	w.syncs = append(w.syncs, r.Name)
	if w.fails != nil {
		return volumerpc.Result{}, w.fails
	}
	w.taken[r.ID] = taken
	return volumerpc.Result{Taken: taken, Size: 1000, Files: 1}, nil
}

func (w *quickSwarm) nextSyncTime() (took time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.slow) == 0 {
		return w.syncTime
	}
	took, w.slow = w.slow[0], w.slow[1:]
	return took
}

func (w *quickSwarm) AwaitChange(ctx context.Context, _ string, _ []volumerpc.Ref, _ int64) error {
	if w.old {
		return errdefs.ErrNotImplemented
	}
	if w.idle {
		<-ctx.Done()
	}
	return ctx.Err()
}

func (*quickSwarm) Fetch(context.Context, string, *object.Revision) error { return nil }

// start runs the loop in a bubble until the first copies are made, and the pace is steady.
func (w *quickSwarm) start(t *testing.T, names ...string) {
	t.Helper()
	w.store, w.taken = storetest.New(t), map[string]int64{}
	w.store.Write(t, func(tx *store.Tx) {
		tx.Create(&object.Cluster{ID: "swarm", Format: object.CurrentFormat, VolumeDefaults: w.inherited})
	})
	w.store.Write(t, func(tx *store.Tx) {
		tx.Create(new(world).node("a"))
		tx.Create(new(world).node("b"))
		for _, name := range names {
			v := &object.Volume{ID: name, Name: name, Home: "a", Epoch: 2, Options: w.options}
			w.refs = append(w.refs, refOf(v))
			tx.Create(v)
		}
	})
	if w.together {
		service(func(spec *swarm.ServiceSpec) {
			c := spec.TaskTemplate.ContainerSpec
			c.Mounts = append(c.Mounts, mount.Mount{Type: mount.TypeVolume, Source: "wal", Target: "/wal"})
		}, swarm.TaskStateRunning)(t, w.store)
	}
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() { _ = Run(t.Context(), Config{Store: w.store, Nodes: w, Logger: slog.New(slog.DiscardHandler)}) })
	w.during(50*time.Second + time.Millisecond)
}

// activity is what has happened in a period.
type activity struct {
	syncs         []string
	polls, writes int
}

func (w *quickSwarm) during(period time.Duration) activity {
	before := w.store.Snapshot().Index
	w.mu.Lock()
	w.syncs, w.polls = nil, 0
	w.mu.Unlock()
	time.Sleep(period)
	synctest.Wait()
	w.mu.Lock()
	defer w.mu.Unlock()
	return activity{syncs: w.syncs, polls: w.polls, writes: int(w.store.Snapshot().Index - before)}
}

func (w *quickSwarm) recorded(id string) object.VolumeCopy {
	v, _ := w.store.Snapshot().Volumes.Get(id)
	return v.Copies[0]
}

func (w *quickSwarm) fail(err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.fails = err
}

var failsOver = map[string]string{"failover": "auto"}

func TestQuickSyncs_RunAsOftenAsTheNodesCanAfford(t *testing.T) {
	const brief = 100 * time.Millisecond
	for name, c := range map[string]struct {
		swarm   *quickSwarm
		volumes []string
		// syncs and writes are those of all volumes, and to the store, in four minutes.
		syncs, writes int
	}{
		"every second":             {swarm: &quickSwarm{options: failsOver, syncTime: brief}, syncs: 240, writes: 26},
		"by the swarm's defaults":  {swarm: &quickSwarm{inherited: failsOver, syncTime: brief}, syncs: 240, writes: 26},
		"a quarter of the time":    {swarm: &quickSwarm{options: failsOver, syncTime: 3 * time.Second}, syncs: 20, writes: 20},
		"which three volumes take": {swarm: &quickSwarm{options: failsOver, syncTime: time.Second}, volumes: []string{"wal", "x"}, syncs: 60, writes: 60},
		"a group as one":           {swarm: &quickSwarm{options: failsOver, syncTime: brief, together: true}, volumes: []string{"wal"}, syncs: 480, writes: 26},
		"not while it is idle":     {swarm: &quickSwarm{options: failsOver, syncTime: brief, idle: true}},
		"not from an old home":     {swarm: &quickSwarm{options: failsOver, syncTime: brief, old: true}},
		"not without failover":     {swarm: &quickSwarm{options: map[string]string{"copies": "2"}, syncTime: brief}},
		"not with every":           {swarm: &quickSwarm{options: failsOver, inherited: map[string]string{"every": "1m"}, syncTime: brief}, syncs: 4, writes: 4},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c.swarm.start(t, append(c.volumes, "pg")...)
				got := c.swarm.during(4 * time.Minute)
				near := func(got, want int) bool { return got >= want*9/10 && got <= want*11/10 }
				if !near(len(got.syncs), c.syncs) || !near(got.writes, c.writes) {
					t.Errorf("got %d syncs and %d writes, want %d and %d", len(got.syncs), got.writes, c.syncs, c.writes)
				}
				if c.syncs == 0 && got.polls > 10 {
					t.Errorf("the nodes were polled %d times", got.polls)
				}
			})
		})
	}
}

func TestQuickSyncs_DoNotRestWhileTheyCatchUpAfterASlowOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &quickSwarm{options: failsOver, syncTime: 100 * time.Millisecond}
		w.start(t, "pg")
		w.mu.Lock()
		w.slow = []time.Duration{25 * time.Second, 10 * time.Second, 3 * time.Second}
		w.mu.Unlock()
		if got := w.during(48 * time.Second); len(got.syncs) < 12 {
			t.Errorf("got %d syncs, want the three slow ones and then one a second", len(got.syncs))
		}
	})
}

func TestQuickSyncs_AnIdleVolumeStillGetsItsRegularOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &quickSwarm{options: failsOver, idle: true}
		w.start(t, "pg")
		got := w.during(time.Hour)
		if age := time.Since(time.Unix(0, w.recorded("pg").Taken)); len(got.syncs) != 12 || age > 5*time.Minute {
			t.Errorf("after %d syncs in an hour, the copy is %v old", len(got.syncs), age)
		}
	})
}

func TestQuickSyncs_OnlyARegularOneReportsAFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &quickSwarm{options: failsOver, syncTime: 100 * time.Millisecond}
		w.start(t, "pg")
		w.fail(errors.New("no room"))
		got := w.during(4 * time.Minute)
		if c := w.recorded("pg"); len(got.syncs) > 8 || c.Error != "" || c.Taken != w.taken["pg"] || !c.Measured {
			t.Errorf("after %d attempts the record has %+v, and the copy is from %d", len(got.syncs), c, w.taken["pg"])
		}
		w.during(time.Minute + time.Second)
		if c := w.recorded("pg"); c.Error != "no room" {
			t.Errorf("after five minutes the record has %+v", c)
		}
		w.fail(nil)
		w.during(syncRetry)
		if got = w.during(time.Minute); len(got.syncs) < 59 || w.recorded("pg").Error != "" {
			t.Errorf("after the repair there are %d syncs in a minute, and the record has %+v", len(got.syncs), w.recorded("pg"))
		}
	})
}

func TestQuickSyncs_SendTheLargestOfAGroupLastAndRecordOneInstant(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &quickSwarm{options: failsOver, syncTime: 100 * time.Millisecond, together: true}
		w.start(t, "pg", "wal")
		var order []string
		for range 300 {
			order = append(order, w.during(100*time.Millisecond).syncs...)
			if pg, wal := w.recorded("pg"), w.recorded("wal"); pg.Taken != wal.Taken {
				t.Fatalf("the records have %+v and %+v", pg, wal)
			}
		}
		if !slices.Equal(order[:2], []string{"wal", "pg"}) {
			t.Errorf("the volumes were sent in the order %v", order)
		}
	})
}
