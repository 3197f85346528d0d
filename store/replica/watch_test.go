package replica_test

import (
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"skep/store"
	"skep/store/needs"
	"skep/store/object"
	"skep/store/replica"
	"skep/store/storetest"
)

// stallingLog hangs while it is told to.
type stallingLog struct {
	raft.LogStore
	stall chan struct{}
	on    atomic.Bool
}

func (l *stallingLog) StoreLogs(logs []*raft.Log) error {
	if l.on.Load() {
		<-l.stall
	}
	return l.LogStore.StoreLogs(logs)
}

// unreadableLog has an entry that the disk does not give back.
type unreadableLog struct {
	*raft.InmemStore
	lost uint64
}

var errUnreadable = errors.New("input/output error")

func (l unreadableLog) GetLog(index uint64, out *raft.Log) error {
	if index == l.lost {
		return errUnreadable
	}
	return l.InmemStore.GetLog(index, out)
}

func TestMember_EndsWhenItsDiskCannotBeRead(t *testing.T) {
	for lost := range uint64(3) {
		disk := raft.NewInmemStore()
		for i := range uint64(3) {
			if err := disk.StoreLog(&raft.Log{Index: 1 + i, Term: 1, Type: raft.LogNoop}); err != nil {
				t.Fatal(err)
			}
		}
		cfg := config(t, t.TempDir())
		cfg.Stores = &replica.Stores{Log: unreadableLog{disk, 1 + lost}, Stable: disk, Snapshots: raft.NewInmemSnapshotStore()}
		m, err := replica.Open(cfg)
		if err != nil {
			t.Fatal(err)
		}
		if err := m.Run(t.Context(), nil); !errors.Is(err, errUnreadable) {
			t.Errorf("without entry %d: ended with %v", 1+lost, err)
		}
	}
}

func TestMember_LeavesTheLeadToOthersWhenItsDiskHangs(t *testing.T) {
	storetest.Bubble(t, func(t *testing.T) {
		t.Helper()
		logs := make([]*stallingLog, 3)
		g := newGroup(t, 3, inMemory(make([]*raft.InmemTransport, 3), func(i int, cfg *replica.Config) {
			logs[i] = &stallingLog{LogStore: cfg.Stores.Log, stall: make(chan struct{})}
			cfg.Stores.Log = logs[i]
		}))
		defer func() { // for Raft to end
			for _, l := range logs {
				close(l.stall)
			}
			g.endInBubble()
		}()
		old := g.leader()
		write(t, g.members[old], func(tx *store.Tx) { tx.Create(secret("1", "one")) })
		time.Sleep(time.Minute)

		logs[old].on.Store(true)
		start := time.Now()
		tx := store.Begin(g.members[old].Snapshot())
		tx.Create(secret("2", "two"))
		proposed := make(chan error, 1)
		go func() { // waits for the disk until its deadline
			_, err := g.members[old].Propose(t.Context(), tx)
			proposed <- err
		}()
		fresh := g.leader(old)
		write(t, g.members[fresh], func(tx *store.Tx) { tx.Create(secret("3", "three")) })
		t.Logf("another leader wrote %s after the stall", time.Since(start))
		if m := g.members[old]; m.Leading() || m.Leader() != "" {
			t.Errorf("the stalled member still leads, or follows %q", m.Leader())
		}
		if time.Since(start) > 10*time.Second {
			t.Error("took too long")
		}
		if err := <-proposed; !errors.Is(err, replica.ErrUnknownOutcome) {
			t.Errorf("proposed to a disk that hangs: %v", err)
		}
	})
}

func TestMember_RejoinsAfterItsDiskHasHung(t *testing.T) {
	needs.Long(t)
	// Members are counted from the leader.
	for name, hanging := range map[string][]int{"leader": {0}, "follower": {1}, "both followers": {1, 2}, "all": {0, 1, 2}} {
		for _, pause := range []time.Duration{5100 * time.Millisecond, 15 * time.Second, 11 * time.Minute} {
			t.Run(fmt.Sprint(name, " ", pause), func(t *testing.T) {
				storetest.Bubble(t, func(t *testing.T) {
					t.Helper()
					pauseDisks(t, hanging, pause)
				})
			})
		}
	}
}

func pauseDisks(t *testing.T, hanging []int, pause time.Duration) {
	t.Helper()
	logs := make([]*stallingLog, 3)
	resume := make(chan struct{})
	g := newGroup(t, 3, inMemory(make([]*raft.InmemTransport, 3), func(i int, cfg *replica.Config) {
		logs[i] = &stallingLog{LogStore: cfg.Stores.Log, stall: resume}
		cfg.Stores.Log = logs[i]
	}))
	defer g.endInBubble()
	old := g.leader()
	for _, i := range hanging {
		logs[(old+i)%3].on.Store(true)
	}
	time.AfterFunc(pause, func() { close(resume) })
	tx := store.Begin(g.members[old].Snapshot())
	tx.Create(secret("1", "one"))
	if _, err := g.members[old].Propose(t.Context(), tx); err != nil && !errors.Is(err, replica.ErrUnknownOutcome) {
		t.Errorf("got %v", err)
	}
	<-resume
	time.Sleep(10 * time.Second)
	write(t, g.members[g.leader()], func(tx *store.Tx) { tx.Create(secret("2", "two")) })
	time.Sleep(time.Second)
	for i, m := range g.members {
		if _, ok := m.Snapshot().Secrets.Get("2"); !ok || m.Leader() == "" {
			t.Errorf("member %d did not come back", i)
		}
	}
}

// TestMember_WaitsForItsDiskIfNoOtherCanLead: an old disk or a memory card may
// take a minute when much is written.
func TestMember_WaitsForItsDiskIfNoOtherCanLead(t *testing.T) {
	storetest.Bubble(t, func(t *testing.T) {
		t.Helper()
		log := &stallingLog{stall: make(chan struct{})}
		g := newGroup(t, 1, inMemory(make([]*raft.InmemTransport, 1), func(_ int, cfg *replica.Config) {
			log.LogStore, cfg.Stores.Log = cfg.Stores.Log, log
		}))
		defer g.endInBubble()
		only := g.members[g.leader()]
		log.on.Store(true)
		time.AfterFunc(11*time.Minute, func() { log.on.Store(false); close(log.stall) })
		tx := store.Begin(only.Snapshot())
		tx.Create(secret("1", "one"))
		if _, err := only.Propose(t.Context(), tx); err != nil && !errors.Is(err, replica.ErrUnknownOutcome) {
			t.Errorf("got %v", err)
		}
		time.Sleep(12 * time.Minute)
		select {
		case err := <-g.done[0]:
			t.Fatalf("ended: %v", err)
		default:
		}
		write(t, g.members[g.leader()], func(tx *store.Tx) { tx.Create(secret("2", "two")) })
	})
}

// deafWire loses all entries to one node, and no heartbeat.
type deafWire struct {
	*raft.InmemTransport
	to atomic.Value // string
}

func (w *deafWire) AppendEntries(id raft.ServerID, to raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if string(to) == w.to.Load() && args.PrevLogEntry > 0 {
		return errCut
	}
	return w.InmemTransport.AppendEntries(id, to, args, resp)
}

func TestMember_HandsOverWhenAFollowerGetsNothing(t *testing.T) {
	storetest.Bubble(t, func(t *testing.T) {
		t.Helper()
		wires := make([]*raft.InmemTransport, 3)
		deaf := make([]*deafWire, 3)
		g := newGroup(t, 3, inMemory(wires, func(i int, cfg *replica.Config) {
			deaf[i] = &deafWire{InmemTransport: wires[i]}
			cfg.Transport = deaf[i]
		}))
		defer g.endInBubble()
		old := g.leader()
		n := 0
		for range 120 {
			write(t, g.members[old], func(tx *store.Tx) { tx.Create(&object.Task{ID: fmt.Sprint(n)}) })
			n++
			time.Sleep(time.Second)
		}
		if g.leader() != old {
			t.Fatal("the leader changed without a reason")
		}
		cutOff := (old + 1) % 3
		deaf[old].to.Store(nodeName(cutOff))
		start := time.Now()
		for g.members[old].Leading() && time.Since(start) < 2*time.Minute {
			tx := store.Begin(g.members[old].Snapshot())
			tx.Create(&object.Task{ID: fmt.Sprint(n)})
			n++
			_, _ = g.members[old].Propose(t.Context(), tx) // it may be handing over
			time.Sleep(time.Second)
		}
		took := time.Since(start)
		fresh := g.leader()
		t.Logf("handed over after %s", took)
		if fresh == old || took < 30*time.Second || took > time.Minute {
			t.Errorf("member %d leads after %s, it was %d", fresh, took, old)
		}
		time.Sleep(5 * time.Second)
		if a, b := g.members[cutOff].Snapshot().Index, g.members[fresh].Snapshot().Index; a != b {
			t.Errorf("the follower is at %d, the leader at %d", a, b)
		}
	})
}
