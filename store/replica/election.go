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
	usual := m.raft.ReloadableConfig()
	longer := usual
	longer.HeartbeatTimeout++
	longer.ElectionTimeout++
	return errors.Join(m.raft.ReloadConfig(longer), m.raft.ReloadConfig(usual))
}
