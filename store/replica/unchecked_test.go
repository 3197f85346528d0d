package replica_test

import (
	"fmt"
	"log/slog"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"skep/store"
	"skep/store/raftlog"
	"skep/store/replica"
	"skep/store/storetest"
)

// TestMember_RefusesCommandsThatNoVersionCanDecode starts a member whose log holds an entry
// that no version can decode. It goes on, others follow it, and all agree.
func TestMember_RefusesCommandsThatNoVersionCanDecode(t *testing.T) {
	storetest.Bubble(t, refuseUndecodableCommand)
}

func refuseUndecodableCommand(t *testing.T) {
	t.Helper()
	net, dir := &mesh{simulated: true}, t.TempDir()
	timing := replica.Timing{SnapshotInterval: 50 * time.Millisecond, SnapshotThreshold: 30}
	member := func(i int) replica.Config {
		cfg := onDisk(t, net, dir, i)
		cfg.Timing = timing
		return cfg
	}
	g := newGroup(t, 1, member)
	defer g.endInBubble()
	write(t, g.members[0], func(tx *store.Tx) { tx.Create(secret("1", "before")) })
	g.stop(0)

	cfg := config(t, "")
	logs, _, err := raftlog.Open(raftlog.Config{
		Dir: dir + "/" + memberName(0), ClusterID: cfg.ClusterID, NodeID: memberName(0), Keyring: cfg.Keyring, Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		t.Fatal(err)
	}
	last, err := logs.LastIndex()
	if err != nil {
		t.Fatal(err)
	}
	var end raft.Log
	if err := logs.GetLog(last, &end); err != nil {
		t.Fatal(err)
	}
	bad := secret("2", "bad")
	bad.Spec.Labels = map[string]string{}
	for i := range 4097 {
		bad.Spec.Labels[fmt.Sprint(i)] = ""
	}
	if err := logs.StoreLog(&raft.Log{Index: last + 1, Term: end.Term, Type: raft.LogCommand, Data: storetest.Unchecked(t, bad)}); err != nil {
		t.Fatal(err)
	}
	if err := logs.Close(); err != nil {
		t.Fatal(err)
	}

	g.start(0, member(0))
	<-g.members[0].Ready()
	g.members, g.done, g.cancel = append(g.members, nil), append(g.done, nil), append(g.cancel, nil)
	g.start(1, member(1))
	if err := g.members[0].AddVoter(t.Context(), memberName(1), nodeName(1)); err != nil {
		t.Fatal(err)
	}
	for i := range 50 { // enough for a snapshot
		write(t, g.members[g.leader()], func(tx *store.Tx) { tx.Create(secret(fmt.Sprint("later", i), fmt.Sprint("later", i))) })
	}
	time.Sleep(3 * timing.SnapshotInterval) // simulated; it lets the members take that snapshot
	for i := range 2 {
		g.stop(i)
		g.start(i, member(i))
		index := write(t, g.members[g.leader()], func(tx *store.Tx) { tx.Create(secret(fmt.Sprint("again", i), fmt.Sprint("again", i))) })
		for _, m := range g.members {
			for news := m.Changed(); m.Snapshot().Index < index; news = m.Changed() {
				<-news
			}
			if got := m.Snapshot().Secrets.Len(); got != 52+i {
				t.Errorf("%d secrets, want %d", got, 52+i)
			}
		}
	}
}
