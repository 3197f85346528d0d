package replica_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"skep/store"
	"skep/store/replica"
	"skep/store/storetest"
)

// forwardingGroup returns three members whose messages take no time.
func forwardingGroup(t *testing.T) (g *group, wires []*raft.InmemTransport) {
	t.Helper()
	wires = make([]*raft.InmemTransport, 3)
	g = newGroup(t, 3, inMemory(wires, func(_ int, cfg *replica.Config) {
		cfg.Forward = direct{func() *group { return g }}
	}))
	time.Sleep(time.Second) // until all have the whole log
	return g, wires
}

func TestFollower_WaitsForNoTimerToWriteOrRead(t *testing.T) {
	storetest.Bubble(t, func(t *testing.T) {
		t.Helper()
		g, _ := forwardingGroup(t)
		defer g.endInBubble()
		began := time.Now()
		for i := range 30 {
			id := fmt.Sprint("s", i)
			write(t, g.members[i%3], func(tx *store.Tx) { tx.Create(secret(id, id)) })
			if s, err := g.members[(i+1)%3].Read(t.Context()); err != nil || s.Secrets.Len() != i+1 {
				t.Fatalf("another member does not have write %d: %v", i, err)
			}
		}
		if took := time.Since(began); took > 0 {
			t.Errorf("waited for %v of simulated time", took)
		}
	})
}

func TestFollower_AppliesTheLastChangeSoon(t *testing.T) {
	storetest.Bubble(t, func(t *testing.T) {
		t.Helper()
		g, _ := forwardingGroup(t)
		defer g.endInBubble()
		index := write(t, g.members[g.leader()], func(tx *store.Tx) { tx.Create(secret("1", "one")) })
		time.Sleep(20 * time.Millisecond)
		for i, m := range g.members {
			if got := m.Snapshot().Index; got != index {
				t.Errorf("member %d is at index %d, want %d", i, got, index)
			}
		}
	})
}

func TestGroup_ElectsWhenTheTimeoutHasPassed(t *testing.T) {
	for range 10 {
		storetest.Bubble(t, func(t *testing.T) {
			t.Helper()
			g, wires := forwardingGroup(t)
			defer g.endInBubble()
			lost, began := g.leader(), time.Now()
			wires[lost].DisconnectAll()
			for _, w := range wires {
				w.Disconnect(wires[lost].LocalAddr())
			}
			g.leader(lost)
			if took := time.Since(began); took < 800*time.Millisecond || took > 1200*time.Millisecond {
				t.Errorf("another member leads after %v of simulated time, want about 1s", took)
			}
		})
	}
}
