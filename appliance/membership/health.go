package membership

import (
	"context"
	"errors"
	"time"

	"skep/store"
	"skep/store/replica"
)

// healthTime limits how long a manager may take to catch up with the leader.
const healthTime = 5 * time.Second

// Healthy returns nil if the node works in its swarm, or is in none: it has had a session for its
// tasks since it started, and a manager also has every committed change.
func (m *Membership) Healthy(ctx context.Context) error {
	s := m.session.Load()
	switch {
	case s == nil && m.isMember():
		return errors.New("the node has not reconnected to its swarm yet")
	case s == nil:
		return nil
	}
	if err := s.trouble(); err != nil {
		return err
	}
	if s.credentials.isManager() {
		limited, cancel := context.WithTimeout(ctx, healthTime)
		defer cancel()
		_, err := m.Store(limited)
		if err == nil && s.agent.Sessions() == 0 {
			return errors.New("the manager is not ready to run tasks yet")
		}
		return err
	}
	if !s.isAccepted() {
		return errors.New("no manager has accepted the node's connection since the node started")
	}
	return nil
}

// Stats describe the node's part in its swarm, for monitoring.
type Stats struct {
	// Connected is set while the node has a session; Sessions counts them.
	Connected bool
	Sessions  uint64
	// Raft and State are nil on a worker.
	Raft  *replica.Stats
	State *store.Snapshot
	// OpenSessions is the number of nodes that have a session with this one.
	OpenSessions int
}

// Stats returns nil if the node is in no swarm. It waits for no other node.
func (m *Membership) Stats() *Stats {
	s := m.session.Load()
	if s == nil {
		return nil
	}
	stats := &Stats{Connected: s.agent.Connected(), Sessions: s.agent.Sessions()}
	if h := s.role.Load(); h != nil {
		stats.Raft, stats.State, stats.OpenSessions = new(h.Member.Stats()), h.Member.Snapshot(), h.Manager.Dispatcher.Sessions()
	}
	return stats
}

// SlowDisk returns how long a write of a manager's replica takes if its disk is slow, else 0.
func (m *Membership) SlowDisk() time.Duration {
	if s := m.session.Load(); s != nil {
		if h := s.role.Load(); h != nil {
			return h.Member.SlowDisk()
		}
	}
	return 0
}
