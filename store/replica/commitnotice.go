package replica

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"skep/store/pace"
)

// Raft sends the commit index to a follower only with the next entries, or on a
// timer. A follower that forwarded a write would wait for that timer, and a short
// one keeps an idle group busy. So the leader also sends a commit notice: a request
// without entries, as Raft's own, that commits what the follower has acknowledged.

// noticeDelay is how long a notice waits if no follower needs it yet. The next
// entries often make it unnecessary.
const noticeDelay = 10 * time.Millisecond

// commitNotices sends the leader's commit index to the followers.
type commitNotices struct {
	send func(raft.ServerID, raft.ServerAddress, *raft.AppendEntriesRequest, *raft.AppendEntriesResponse) error
	// committed returns the commit index, or false if this member does not lead in
	// that term.
	committed func(term uint64) (uint64, bool)

	mu      sync.Mutex
	needed  uint64                    // a follower waits for this index; guarded by mu
	pending map[raft.ServerID]*notice // each has a goroutine; guarded by mu
}

// notice is for a follower that has entries and does not know them as committed.
type notice struct {
	// request names the follower's last entry, and the commit index that it has.
	request raft.AppendEntriesRequest
	wake    chan struct{}
}

// acknowledged records a request that a follower has accepted.
func (c *commitNotices) acknowledged(id raft.ServerID, to raft.ServerAddress, req raft.AppendEntriesRequest) {
	if len(req.Entries) == 0 {
		return
	}
	last := req.Entries[len(req.Entries)-1]
	req.PrevLogEntry, req.PrevLogTerm, req.Entries = last.Index, last.Term, nil
	c.mu.Lock()
	defer c.mu.Unlock()
	n := c.pending[id]
	if n == nil {
		n = &notice{wake: make(chan struct{}, 1)}
		c.pending[id] = n
		go c.deliver(id, to, n) // ends with the leadership at the latest
	}
	n.request = req
	c.wakeIfNeeded(n)
}

// need makes the notices up to index go out without delay.
func (c *commitNotices) need(index uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.needed = max(c.needed, index)
	for _, n := range c.pending {
		c.wakeIfNeeded(n)
	}
}

func (c *commitNotices) wakeIfNeeded(n *notice) {
	if n.request.LeaderCommitIndex < c.needed {
		pace.Signal(n.wake)
	}
}

// deliver sends notices to a follower until all its entries are committed.
func (c *commitNotices) deliver(id raft.ServerID, to raft.ServerAddress, n *notice) {
	tick := time.NewTicker(noticeDelay)
	defer tick.Stop()
	for more := true; more; {
		select {
		case <-n.wake:
		case <-tick.C:
		}
		var req *raft.AppendEntriesRequest
		if req, more = c.next(id, n); req != nil {
			_ = c.send(id, to, req, new(raft.AppendEntriesResponse)) // Raft's timer replaces a lost one
		}
	}
}

// next returns the notice to send now, if any. If no more can follow, it forgets
// the follower.
func (c *commitNotices) next(id raft.ServerID, n *notice) (req *raft.AppendEntriesRequest, more bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	commit, leads := c.committed(n.request.Term)
	if !leads || n.request.LeaderCommitIndex >= n.request.PrevLogEntry {
		delete(c.pending, id)
		return nil, false
	}
	// Later entries of the follower may be those of a former leader.
	commit = min(commit, n.request.PrevLogEntry)
	if commit <= n.request.LeaderCommitIndex {
		return nil, true
	}
	n.request.LeaderCommitIndex = commit
	return new(n.request), true
}

// committedIn returns the commit index if this member leads in that term. The index
// is read first: one of a later term may stand for other entries.
func (m *Member) committedIn(term uint64) (uint64, bool) {
	index := m.committed()
	return index, m.running() && m.peers.cut.Load() == 0 && m.raft.State() == raft.Leader && m.raft.CurrentTerm() == term
}
