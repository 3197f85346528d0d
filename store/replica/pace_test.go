package replica_test

import (
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"skep/store/replica"
	"skep/store/storetest"
)

// lateVotes is a wire on which the answers to requests for a vote of n1 come late.
type lateVotes struct{ *raft.InmemTransport }

func (l lateVotes) RequestVote(id raft.ServerID, to raft.ServerAddress, req *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	err := l.InmemTransport.RequestVote(id, to, req, resp)
	if to == "n1" {
		<-time.After(8 * time.Second)
	}
	return err
}

func TestElectionTimeout_IgnoresAVoteThatComesAfterTheElection(t *testing.T) {
	storetest.Bubble(t, func(t *testing.T) {
		t.Helper()
		wires := make([]*raft.InmemTransport, 3)
		g := newGroup(t, 3, inMemory(wires, func(i int, cfg *replica.Config) { cfg.Transport = lateVotes{wires[i]} }))
		defer g.endInBubble()
		before := replica.RaftConfig("m2").ElectionTimeout
		if err := g.members[0].Transfer(t.Context(), "n2"); err != nil {
			t.Fatal(err)
		}
		<-time.After(9 * time.Second)
		if after := g.members[1].ElectionTimeout(); after != before {
			t.Errorf("the timeout was %s, and is %s", before, after)
		}
	})
}
