package replica_test

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"skep/store"
	"skep/store/replica"
	"skep/store/storetest"
)

// hanging is a wire on which some requests return only at the transport's deadline.
type hanging struct {
	*raft.InmemTransport
	transfers atomic.Bool // they are carried out
	entries   atomic.Bool // those to n2 are not
}

const transportDeadline = 10 * time.Second

func (h *hanging) TimeoutNow(id raft.ServerID, to raft.ServerAddress, req *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse) error {
	err := h.InmemTransport.TimeoutNow(id, to, req, resp)
	if h.transfers.Load() {
		<-time.After(transportDeadline)
	}
	return err
}

func (h *hanging) AppendEntries(id raft.ServerID, to raft.ServerAddress, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if h.entries.Load() && to == "n2" && len(req.Entries) > 0 {
		<-time.After(transportDeadline)
		return errReset
	}
	return h.InmemTransport.AppendEntries(id, to, req, resp)
}

// hangingGroup returns three members, and the wire of the first, which leads.
func hangingGroup(t *testing.T) (*group, *hanging) {
	t.Helper()
	wires, first := make([]*raft.InmemTransport, 3), new(hanging)
	g := newGroup(t, 3, inMemory(wires, func(i int, cfg *replica.Config) {
		if i == 0 {
			first.InmemTransport, cfg.Transport = wires[0], first
		}
	}))
	return g, first
}

func TestTransfer_WithoutAnAnswerDoesNotSpoilTheNextLeadership(t *testing.T) {
	storetest.Bubble(t, func(t *testing.T) {
		t.Helper()
		g, wire := hangingGroup(t)
		defer g.endInBubble()
		wire.transfers.Store(true)
		if err := g.members[0].Transfer(t.Context(), "n2"); err != nil {
			t.Fatal(err)
		}
		if err := g.members[g.leader(0)].Transfer(t.Context(), "n1"); err != nil {
			t.Fatal(err)
		}
		<-time.After(2 * time.Second)
		if !g.members[0].Leading() {
			t.Fatalf("%s was elected, and does not lead", g.members[0].Leader())
		}
	})
}

func TestTransfer_ToAMemberThatHangsHoldsUpNoChange(t *testing.T) {
	storetest.Bubble(t, func(t *testing.T) {
		t.Helper()
		g, wire := hangingGroup(t)
		defer g.endInBubble()
		m := g.members[0]
		wire.entries.Store(true)
		write(t, m, func(tx *store.Tx) { tx.Create(secret("1", "one")) })
		for range 2 {
			if err := m.Transfer(t.Context(), "n2"); err == nil {
				t.Error("a member that lacks an entry has taken over")
			}
			<-time.After(100 * time.Millisecond)
		}
		began := time.Now()
		write(t, m, func(tx *store.Tx) { tx.Create(secret("2", "two")) })
		if took := time.Since(began); took > 100*time.Millisecond {
			t.Errorf("a change took %s", took)
		}
	})
}

func TestTransfer_ReturnsWhenTheLeadershipIsOver(t *testing.T) {
	storetest.Bubble(t, func(t *testing.T) {
		t.Helper()
		c := storetest.NewCluster(t, storetest.Config{Size: 3})
		old := c.Leader()
		m := c.Member(old)
		c.Disk(old).Slow(500 * time.Millisecond)
		go func() { _ = m.Transfer(t.Context(), "") }() // the second call is the one under test
		<-time.After(100 * time.Millisecond)            // it has stepped down, and stores the term
		err := m.Transfer(t.Context(), "")
		synctest.Wait()
		if err != nil || m.Leading() {
			t.Errorf("got %v; it leads: %v", err, m.Leading())
		}
	})
}
