package replica_test

import (
	"sync/atomic"
	"testing"

	"github.com/hashicorp/raft"

	"skep/store"
	"skep/store/replica"
	"skep/store/storetest"
)

// TestMember_AnswersNothingThatIsForAnother: the one before it on its node may be a
// voter to somebody who missed that it is gone. Its answers would count as that one's.
func TestMember_AnswersNothingThatIsForAnother(t *testing.T) {
	_, own := raft.NewInmemTransport("n2")
	_, wire := raft.NewInmemTransport("n1")
	wire.Connect("n2", own)
	cfg := config(t, t.TempDir())
	cfg.ID, cfg.NodeID, cfg.Transport, cfg.Bootstrap = "second", "n2", own, false
	_, stop := run(t, cfg, nil)
	defer func() { _ = stop() }()

	header := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte("m1"), Addr: []byte("n1")}
	for _, tt := range []struct {
		name, to string
		answers  bool
	}{
		{"the one before", "first", false},
		{"the member itself", "second", true},
		{"a version that names nobody", "n1", true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			//nolint:staticcheck // see addressee.go
			vote := raft.RequestVoteRequest{RPCHeader: header, Term: 5, LastLogIndex: 9, LastLogTerm: 4, Candidate: []byte(tt.to)}
			var granted raft.RequestVoteResponse
			if err := wire.RequestVote("first", "n2", &vote, &granted); err == nil != tt.answers || granted.Granted != tt.answers {
				t.Errorf("asked for a vote: %v, %v", granted.Granted, err)
			}
			//nolint:staticcheck // see addressee.go
			entries := raft.AppendEntriesRequest{RPCHeader: header, Term: 5, Leader: []byte(tt.to)}
			var stored raft.AppendEntriesResponse
			if err := wire.AppendEntries("first", "n2", &entries, &stored); err == nil != tt.answers || stored.Success != tt.answers {
				t.Errorf("sent entries: %v, %v", stored.Success, err)
			}
		})
	}
}

// addressed looks whether requests name the member that they are for.
type addressed struct {
	*raft.InmemTransport
	t                      *testing.T
	votes, entries, others *atomic.Int32
}

func (a *addressed) check(n *atomic.Int32, id raft.ServerID, named []byte) {
	if n.Add(1); string(named) != string(id) {
		a.others.Add(1)
	}
}

func (a *addressed) RequestVote(id raft.ServerID, to raft.ServerAddress, req *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	a.check(a.votes, id, req.Candidate) //nolint:staticcheck // see addressee.go
	return a.InmemTransport.RequestVote(id, to, req, resp)
}

func (a *addressed) AppendEntries(id raft.ServerID, to raft.ServerAddress, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	a.check(a.entries, id, req.Leader) //nolint:staticcheck // see addressee.go
	return a.InmemTransport.AppendEntries(id, to, req, resp)
}

func TestMember_NamesTheAddresseeOfARequest(t *testing.T) {
	storetest.Bubble(t, func(t *testing.T) {
		t.Helper()
		var votes, entries, others atomic.Int32
		wires := make([]*raft.InmemTransport, 3)
		g := newGroup(t, 3, inMemory(wires, func(i int, cfg *replica.Config) {
			cfg.Transport = &addressed{wires[i], t, &votes, &entries, &others}
		}))
		defer g.endInBubble()
		old := g.leader()
		write(t, g.members[old], func(tx *store.Tx) { tx.Create(secret("1", "one")) })
		wires[old].DisconnectAll()
		for _, w := range wires {
			w.Disconnect(wires[old].LocalAddr())
		}
		g.leader(old)
		if votes.Load() == 0 || entries.Load() == 0 || others.Load() > 0 {
			t.Errorf("%d votes and %d entries asked for, %d of them without naming from whom", votes.Load(), entries.Load(), others.Load())
		}
	})
}
