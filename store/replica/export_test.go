package replica

import (
	"log/slog"
	"time"

	"github.com/hashicorp/raft"
)

// Past has Raft get some of the requests as they were sent, and not through the
// inbox. It is for members that do not run yet.
func (m *Member) Past(which func(m *Member, command any) bool) {
	wire := m.peers.Transport
	p := &past{wire, wire.(raft.WithPreVote), wire.(raft.WithClose), make(chan raft.RPC)}
	m.peers.Transport = p
	go func() {
		for {
			select {
			case rpc := <-wire.Consumer():
				to := p.rest
				if which(m, rpc.Command) {
					to = m.peers.inbox
				}
				select {
				case to <- rpc:
				case <-m.over:
					return
				}
			case <-m.over:
				return
			}
		}
	}()
}

// past is a transport some of whose requests go another way.
type past struct {
	raft.Transport
	raft.WithPreVote
	raft.WithClose
	rest chan raft.RPC
}

func (p *past) Consumer() <-chan raft.RPC { return p.rest }

// Contradicts reports whether the log has another entry where a snapshot ends.
func (m *Member) Contradicts(s *raft.InstallSnapshotRequest) bool {
	var l raft.Log
	return m.stores.Log.GetLog(s.LastLogIndex, &l) == nil && l.Term != s.LastLogTerm
}

// RaftConfig returns the settings of a member's Raft.
func RaftConfig(id string) *raft.Config {
	return (&Member{cfg: Config{ID: id, Logger: slog.New(slog.DiscardHandler)}}).config()
}

// ElectionTimeout returns how long the member now waits for the end of an election.
func (m *Member) ElectionTimeout() time.Duration { return m.raft.ReloadableConfig().ElectionTimeout }
