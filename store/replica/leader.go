package replica

import (
	"context"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// leader is the current leader as far as this member knows.
type leader struct {
	mu      sync.Mutex
	nodeID  string        // "" if unknown; guarded by mu, like the fields below
	since   time.Time     // when the leader became unknown
	changed chan struct{} // nil until it is requested after a change
}

func (l *leader) set(nodeID string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if nodeID == "" && (l.nodeID != "" || l.since.IsZero()) {
		l.since = time.Now()
	}
	if nodeID == l.nodeID {
		return
	}
	l.nodeID = nodeID
	if l.changed != nil {
		close(l.changed)
		l.changed = nil
	}
}

func (l *leader) get() (nodeID string, since time.Time, changed <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.changed == nil {
		l.changed = make(chan struct{})
	}
	return l.nodeID, l.since, l.changed
}

// Leader returns the leader's node ID, or "" if this member knows of none. The
// leader may not be ready yet, or may be gone.
func (m *Member) Leader() string {
	id, _, _ := m.leader.get()
	return id
}

// LeaderChanged returns a channel that closes when Leader changes.
func (m *Member) LeaderChanged() <-chan struct{} {
	_, _, changed := m.leader.get()
	return changed
}

// observe reads the current leader from Raft.
func (m *Member) observe() {
	address, id := m.raft.LeaderWithID()
	if m.Stalled() {
		id = "" // Raft cannot learn of a new leader while it waits for the disk
	}
	if id == "" {
		address = ""
	}
	m.leader.set(string(address))
	if id != "" {
		m.electionEnded()
	}
	if id != "" && id != raft.ServerID(m.cfg.ID) {
		m.setReady()
	}
}

// leaderTimeout is how many election timeouts a request waits for a leader before
// it fails.
const leaderTimeout = 5

// awaitLeader returns the leader's node ID, and a channel that closes when the
// leader changes.
func (m *Member) awaitLeader(ctx context.Context) (string, <-chan struct{}, error) {
	select {
	case <-m.started:
	case <-m.over:
		return "", nil, shuttingDown()
	case <-ctx.Done():
		return "", nil, NoLeader()
	}
	for {
		id, since, changed := m.leader.get()
		if id != "" {
			return id, changed, nil
		}
		timer := time.NewTimer(time.Until(since.Add(leaderTimeout * m.config().ElectionTimeout)))
		select {
		case <-changed:
			timer.Stop()
		case <-timer.C:
			return "", nil, NoLeader()
		case <-ctx.Done():
			timer.Stop()
			return "", nil, NoLeader()
		case <-m.over:
			timer.Stop()
			return "", nil, shuttingDown()
		}
	}
}

func (m *Member) committed() uint64 {
	if !m.running() {
		return 0
	}
	return m.raft.CommitIndex()
}

func (m *Member) running() bool {
	select {
	case <-m.started:
		return true
	default:
		return false
	}
}
