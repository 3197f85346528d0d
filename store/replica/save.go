package replica

import (
	"cmp"
	"errors"
	"math/rand/v2"
	"time"

	"github.com/hashicorp/raft"
)

// never is longer than any process runs.
const never = 100 * 365 * 24 * time.Hour

// keepShort takes a snapshot whenever the log has become long, until the member
// ends. It replaces Raft's own timer, which could take a snapshot while it
// installs another one, and then treat the older one as the newest.
func (m *Member) keepShort() {
	interval := cmp.Or(m.cfg.Timing.SnapshotInterval, 2*time.Minute)
	for {
		select {
		case <-time.After(interval + rand.N(interval)):
		case <-m.over:
			return
		}
		metas, err := m.stores.Snapshots.List()
		if err != nil {
			continue // the error also ends the member
		}
		var covered uint64
		if len(metas) > 0 {
			covered = metas[0].Index
		}
		if m.raft.LastIndex() < covered+m.fitLog() {
			continue
		}
		if err := m.save(); err != nil {
			m.cfg.Logger.Warn("could not take a Raft snapshot", "err", err)
		}
	}
}

// shortLog is the number of entries between snapshots, and of those that are kept behind
// one, while the disk is full. The log then stays within the space that it has.
const shortLog = 512

// fitLog sets how many entries a snapshot leaves in the log, and returns after how many
// the next one is due.
func (m *Member) fitLog() (threshold uint64) {
	usual := m.config()
	threshold, trailing := usual.SnapshotThreshold, usual.TrailingLogs
	if m.full() != nil {
		threshold, trailing = min(threshold, shortLog), min(trailing, shortLog)
	}
	err := m.tune(func(c *raft.ReloadableConfig) bool {
		before := c.TrailingLogs
		c.TrailingLogs = trailing
		return before != trailing
	})
	if err != nil {
		m.fail(err)
	}
	return threshold
}

// save takes a snapshot, if there are new entries.
func (m *Member) save() error {
	select {
	case m.saving <- struct{}{}:
		defer func() { <-m.saving }()
	case <-m.over:
		return errShutdown
	}
	if err := m.raft.Snapshot().Error(); err != nil && !errors.Is(err, raft.ErrNothingNewToSnapshot) {
		return err
	}
	return nil
}
