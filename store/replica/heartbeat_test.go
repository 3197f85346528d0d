package replica_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"skep/store/replica"
	"skep/store/storetest"
)

// beating is a wire that hands out Raft's handler of heartbeats.
type beating struct {
	*raft.InmemTransport
	handlers chan func(raft.RPC)
}

func (b *beating) SetHeartbeatHandler(handle func(raft.RPC)) { b.handlers <- handle }

// TestMember_VotesOnceInATerm: while a slow disk stores term 5, the requests of term 4 arrive late.
func TestMember_VotesOnceInATerm(t *testing.T) {
	storetest.Bubble(t, func(t *testing.T) {
		t.Helper()
		_, own := raft.NewInmemTransportWithTimeout("n3", time.Minute)
		_, wire := raft.NewInmemTransportWithTimeout("n1", time.Minute)
		wire.Connect("n3", own)
		handlers, disk := make(chan func(raft.RPC), 1), storetest.NewDisk(1)
		cfg := config(t, t.TempDir())
		cfg.ID, cfg.NodeID, cfg.Transport, cfg.Bootstrap = "m3", "n3", &beating{own, handlers}, false
		cfg.Stores = &replica.Stores{Log: disk, Stable: disk, Snapshots: disk}
		_, stop := run(t, cfg, nil)
		defer func() { _ = stop() }()
		beat := <-handlers
		synctest.Wait()
		disk.Slow(200 * time.Millisecond)

		from := func(node string) raft.RPCHeader {
			return raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(node), Addr: []byte(node)}
		}
		votes := func(node string, term uint64) bool {
			var answer raft.RequestVoteResponse
			err := wire.RequestVote("m3", "n3", &raft.RequestVoteRequest{RPCHeader: from(node), Term: term}, &answer)
			return err == nil && answer.Granted
		}
		first := make(chan bool, 1)
		go func() { first <- votes("n1", 5) }()
		<-time.After(100 * time.Millisecond)
		beat(raft.RPC{Command: &raft.AppendEntriesRequest{RPCHeader: from("n2"), Term: 4}, RespChan: make(chan raft.RPCResponse, 1)})
		if one, late, other := <-first, votes("n2", 4), votes("n2", 5); !one || late || other {
			t.Errorf("votes for n1 in term 5: %v; for n2 in term 4: %v; for n2 in term 5: %v", one, late, other)
		}
	})
}
