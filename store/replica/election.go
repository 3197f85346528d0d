package replica

import (
	"errors"
	"math/rand/v2"
	"time"

	"github.com/hashicorp/raft"
)

// A follower of Raft checks its timeout at random intervals of one to two timeouts.
// So it notices a dead leader after up to three, and refuses its vote until then.
// Here the check is made when the timeout has passed.

// watchLeader makes Raft notice the loss of the leader in time, until the member ends.
func (m *Member) watchLeader(timeout time.Duration) {
	// The random part keeps followers from standing for election at the same moment.
	for wait := timeout; !within(m.over, wait+rand.N(timeout/10)); {
		if wait = timeout - time.Since(m.raft.LastContact()); wait > 0 {
			continue
		}
		wait = timeout
		if m.raft.State() != raft.Follower || m.Leader() == "" {
			continue
		}
		if err := m.checkTimeout(); err != nil {
			m.fail(err)
		}
	}
}

// checkTimeout makes a follower check its timeout now. Raft does so when the timeout
// gets shorter.
func (m *Member) checkTimeout() error {
	return m.tune(func(*raft.ReloadableConfig) bool { return true })
}

// tune changes Raft's settings, unless change returns false. A follower then checks its
// timeout, and a candidate begins to wait for a changed election timeout.
func (m *Member) tune(change func(*raft.ReloadableConfig) bool) error {
	m.tuning.Lock()
	defer m.tuning.Unlock()
	usual := m.raft.ReloadableConfig()
	if !change(&usual) {
		return nil
	}
	longer := usual
	longer.HeartbeatTimeout++
	longer.ElectionTimeout++
	return errors.Join(m.raft.ReloadConfig(longer), m.raft.ReloadConfig(usual))
}
