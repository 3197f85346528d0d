package replica_test

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"skep/store"
	"skep/store/needs"
	"skep/store/replica"
	"skep/store/storetest"
)

// lossy is a wire on which answers get lost: the requests were carried out.
type lossy struct {
	*raft.InmemTransport
	sent      atomic.Int32 // snapshots
	snapshots atomic.Int32 // whose answers are to be lost, as are those of
	entries   atomic.Int32 // requests with entries after a snapshot
}

var errReset = errors.New("connection reset by peer")

func (l *lossy) AppendEntries(id raft.ServerID, to raft.ServerAddress, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	err := l.InmemTransport.AppendEntries(id, to, req, resp)
	if err == nil && resp.Success && len(req.Entries) > 0 && l.sent.Load() > 0 && l.entries.Add(-1) >= 0 {
		return errReset
	}
	return err
}

func (l *lossy) InstallSnapshot(id raft.ServerID, to raft.ServerAddress, req *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	err := l.InmemTransport.InstallSnapshot(id, to, req, resp, data)
	l.sent.Add(1)
	if err == nil && l.snapshots.Add(-1) >= 0 {
		return errReset
	}
	return err
}

// TestMember_BearsLostAnswers lets a member in that gets a snapshot, and loses
// answers of it. It has all, as a follower, after a restart and as the leader, and
// gets the snapshot no more often than it says nothing to it.
func TestMember_BearsLostAnswers(t *testing.T) {
	needs.Slow(t)
	for name, lost := range map[string]struct{ snapshots, entries int32 }{
		"none": {0, 0}, "to entries": {0, 1}, "to many": {0, 5}, "to the snapshot": {1, 0}, "to both": {2, 3},
	} {
		t.Run(name, func(t *testing.T) {
			storetest.Bubble(t, func(t *testing.T) {
				t.Helper()
				wires := make([]*lossy, 2)
				dir := t.TempDir()
				member := func(i int) replica.Config {
					_, wire := raft.NewInmemTransport(raft.ServerAddress(nodeName(i)))
					wires[i] = &lossy{InmemTransport: wire}
					if other := wires[1-i]; other != nil {
						wire.Connect(other.LocalAddr(), other.InmemTransport)
						other.Connect(wire.LocalAddr(), wire)
					}
					cfg := config(t, filepath.Join(dir, memberName(i)))
					cfg.ID, cfg.NodeID, cfg.Transport, cfg.Bootstrap = memberName(i), nodeName(i), wires[i], i == 0
					cfg.Timing = replica.Timing{SnapshotThreshold: 100, SnapshotInterval: time.Second, TrailingLogs: 20}
					cfg.Logger = slog.New(slog.DiscardHandler)
					return cfg
				}
				g := newGroup(t, 1, member)
				defer func() { g.endInBubble() }()
				first := g.members[0]
				written := 0
				more := func(m *replica.Member, n int) uint64 {
					t.Helper()
					index := uint64(0)
					for range n {
						written++
						index = write(t, m, func(tx *store.Tx) { tx.Create(secret(fmt.Sprint(written), fmt.Sprint(written))) })
					}
					return index
				}
				more(first, 300)
				time.Sleep(3 * time.Second)
				more(first, 30)
				wires[0].snapshots.Store(lost.snapshots)
				wires[0].entries.Store(lost.entries)
				g.members, g.done, g.cancel = append(g.members, nil), append(g.done, nil), append(g.cancel, nil)
				g.start(1, member(1))
				if err := first.AddVoter(t.Context(), memberName(1), nodeName(1)); err != nil {
					t.Fatal(err)
				}
				same := func(index uint64) {
					t.Helper()
					time.Sleep(3 * time.Second)
					if s := g.members[1].Snapshot(); s.Index != index || storetest.Digest(s) != storetest.Digest(first.Snapshot()) {
						t.Fatalf("the second member is at %d, want %d", s.Index, index)
					}
				}
				same(more(first, 5))
				if got, want := wires[0].sent.Load(), lost.snapshots+1; got != want {
					t.Errorf("sent %d snapshots, want %d", got, want)
				}
				g.stop(1)
				g.start(1, member(1))
				same(more(g.members[g.leader()], 5))
				if err := first.Transfer(t.Context(), nodeName(1)); err != nil {
					t.Fatal(err)
				}
				same(more(g.members[g.leader(0)], 5))
			})
		})
	}
}

// TestMember_GivesUpTheEndOfAFormerLeadersLog has a leader write entries that it
// cannot commit, and the others take a snapshot that ends amidst them. It gets the
// snapshot, is like the others then, and leads when another is gone.
func TestMember_GivesUpTheEndOfAFormerLeadersLog(t *testing.T) {
	for _, ahead := range []int{-20, 0, 1, 50} { // of the snapshot's end
		t.Run(fmt.Sprint(ahead), func(t *testing.T) {
			storetest.Bubble(t, func(t *testing.T) {
				t.Helper()
				c := storetest.NewCluster(t, storetest.Config{Size: 3, Timing: replica.Timing{
					SnapshotThreshold: 60, SnapshotInterval: 5 * time.Second, TrailingLogs: 2,
				}})
				old := c.Leader()
				former := c.Member(old)
				write(t, former, func(tx *store.Tx) { tx.Create(secret("before", "before")) })
				time.Sleep(time.Second)
				c.Partition(old)
				for i := range 100 + ahead {
					command := encode(t, former, fmt.Sprint("lost", i))
					go func() { _, _ = former.Accept(t.Context(), command) }() // until it leads no more
				}
				time.Sleep(3 * time.Second)
				m := c.Member(c.Leader())
				begin := m.Snapshot().Index
				for i := 0; m.Snapshot().Index < begin+95; i++ {
					write(t, m, func(tx *store.Tx) { tx.Create(secret(fmt.Sprint(i), fmt.Sprint(i))) })
				}
				time.Sleep(15 * time.Second)
				c.Heal()
				time.Sleep(5 * time.Second)
				third := 3 - old
				for i := range 3 {
					if i != old && c.Member(i) == m {
						third -= i
					}
				}
				c.Crash(third)
				write(t, m, func(tx *store.Tx) { tx.Create(secret("after", "after")) })
				time.Sleep(time.Second)
				if storetest.Digest(m.Snapshot()) != storetest.Digest(former.Snapshot()) {
					t.Errorf("the former leader is at %d, the present at %d", former.Snapshot().Index, m.Snapshot().Index)
				}
				if err := m.Transfer(t.Context(), c.Name(old)); err != nil {
					t.Fatal(err)
				}
				write(t, c.Member(c.Leader()), func(tx *store.Tx) { tx.Create(secret("last", "last")) })
				c.Start(third)
				time.Sleep(5 * time.Second)
				for i := range 3 {
					if storetest.Digest(c.Member(i).Snapshot()) != storetest.Digest(former.Snapshot()) {
						t.Errorf("%s is at %d in the end", c.Name(i), c.Member(i).Snapshot().Index)
					}
				}
			})
		})
	}
}

// measured notes how much goes over a wire at once.
type measured struct {
	*raft.InmemTransport
	most atomic.Int64
}

func (m *measured) AppendEntries(id raft.ServerID, to raft.ServerAddress, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	size := int64(0)
	for _, e := range req.Entries {
		size += int64(len(e.Data))
	}
	if size > m.most.Load() {
		m.most.Store(size)
	}
	return m.InmemTransport.AppendEntries(id, to, req, resp)
}

// TestMember_SendsLargeEntriesInPieces lets a member in that lacks 40 MB.
func TestMember_SendsLargeEntriesInPieces(t *testing.T) {
	needs.Slow(t)
	storetest.Bubble(t, func(t *testing.T) {
		t.Helper()
		wires := make([]*raft.InmemTransport, 2)
		var first measured
		g := newGroup(t, 1, inMemory(wires, func(i int, cfg *replica.Config) {
			first.InmemTransport = wires[i]
			cfg.Transport = &first
		}))
		defer func() { g.endInBubble() }()
		for i := range 40 {
			write(t, g.members[0], func(tx *store.Tx) {
				s := secret(fmt.Sprint(i), fmt.Sprint(i))
				s.Spec.Data = make([]byte, 1<<20)
				tx.Create(s)
			})
		}
		mem := raft.NewInmemStore()
		g.members, g.done, g.cancel = append(g.members, nil), append(g.done, nil), append(g.cancel, nil)
		g.start(1, replica.Config{
			ID: memberName(1), NodeID: nodeName(1), ClusterID: "c", Transport: wires[1], Logger: slog.New(slog.DiscardHandler),
			Stores: &replica.Stores{Log: mem, Stable: mem, Snapshots: raft.NewInmemSnapshotStore()},
		})
		if err := g.members[0].AddVoter(t.Context(), memberName(1), nodeName(1)); err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Second)
		if got := g.members[1].Snapshot().Secrets.Len(); got != 40 || first.most.Load() > 4<<20 {
			t.Errorf("%d secrets, %d bytes at once", got, first.most.Load())
		}
	})
}
