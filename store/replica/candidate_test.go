package replica_test

import (
	"fmt"
	"sync"
	"testing"

	"github.com/hashicorp/raft"

	"skep/store/replica"
	"skep/store/storetest"
)

// staleWire has three connections to each node that broke since they were used last.
type staleWire struct {
	*raft.InmemTransport
	mu    sync.Mutex
	stale map[raft.ServerAddress]int // guarded by mu, as is asked
	// asked are the rounds of elections in which somebody was asked, and
	// whether they had an answer.
	asked map[any]bool
}

func (w *staleWire) ask(to raft.ServerAddress, request any, do func() error) error {
	w.mu.Lock()
	w.stale[to]++
	broken := w.stale[to] <= 3
	w.mu.Unlock()
	err := errCut
	if !broken {
		err = do()
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.asked[request] = w.asked[request] || err == nil
	return err
}

func (w *staleWire) RequestVote(id raft.ServerID, to raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	return w.ask(to, fmt.Sprint("for a vote in term ", args.Term), func() error { return w.InmemTransport.RequestVote(id, to, args, resp) })
}

func (w *staleWire) RequestPreVote(id raft.ServerID, to raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	return w.ask(to, args, func() error { return w.InmemTransport.RequestPreVote(id, to, args, resp) })
}

// TestMember_LosesNoElectionToBrokenConnections: the voters that a member asks have been
// restarted. It has their answers in the first round all the same.
func TestMember_LosesNoElectionToBrokenConnections(t *testing.T) {
	storetest.Bubble(t, func(t *testing.T) {
		t.Helper()
		wires, stale := make([]*raft.InmemTransport, 3), make([]*staleWire, 3)
		g := newGroup(t, 3, inMemory(wires, func(i int, cfg *replica.Config) {
			stale[i] = &staleWire{InmemTransport: wires[i], stale: map[raft.ServerAddress]int{}, asked: map[any]bool{}}
			cfg.Transport = stale[i]
		}))
		defer g.endInBubble()
		wires[0].DisconnectAll()
		for _, w := range wires[1:] {
			w.Disconnect("n1")
		}
		w := stale[g.leader(0)]
		w.mu.Lock()
		defer w.mu.Unlock()
		for request, answered := range w.asked {
			if !answered {
				t.Errorf("nobody answered %+v", request)
			}
		}
	})
}
