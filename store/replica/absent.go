package replica

import (
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

// After each failed request with entries Raft doubles its pause, up to ten seconds, and a
// heartbeat that is answered does not end that pause. A manager that comes back would serve an
// old state for so long, and a majority that needs it would commit nothing. So Raft learns of a
// failure only when the member answers a heartbeat again.

const (
	// absentAfter is the silence after which a member is absent. Heartbeats are more frequent.
	absentAfter = 300 * time.Millisecond
	absentLook  = 100 * time.Millisecond
)

// awaitPresent returns when a member is not absent, or is no follower of this one in that term.
func (m *Member) awaitPresent(id raft.ServerID, term uint64) {
	for {
		p, _ := m.peers.get(id)
		if _, leads := m.committedIn(term); !leads || time.Since(p.last) < absentAfter {
			return
		}
		if !slices.ContainsFunc(m.configuration().Servers, func(s raft.Server) bool { return s.ID == id }) || within(m.over, absentLook) {
			return
		}
	}
}

// isHeartbeat reports whether a request comes from Raft's goroutine for heartbeats.
func isHeartbeat(req *raft.AppendEntriesRequest) bool {
	return req.PrevLogEntry == 0 && len(req.Entries) == 0 && req.LeaderCommitIndex == 0
}
