// Package level raises the swarm's format level long after its managers were updated.
//
// A raised level ends the way back to the earlier version. A feature that needs the level raises it
// at once ([store.Tx.Require]). Without one, the leader waits until it has seen every manager at the
// new level for a week. It does not store that time, since the old format has no place for it: a new
// leader waits anew.
package level

import (
	"context"
	"log/slog"
	"time"

	"skep/appliance/manager/loop"
	"skep/store"
	"skep/store/object"
)

// Probation is how long all managers must be ready at a level before the swarm gets it.
const Probation = 7 * 24 * time.Hour

// Run raises the level when it is due, until ctx ends or the store fails.
func Run(ctx context.Context, s store.Proposer, logger *slog.Logger) error {
	var since time.Time // when the last manager reached the level; zero while one is behind
	return loop.Follow(ctx, s, func(_ *store.Snapshot, ch store.Changes, now time.Time) (c loop.Changes, next time.Time) {
		snap := ch.Snapshot
		if snap.Cluster() == nil || snap.Cluster().Level() >= object.CurrentFormat || len(snap.Behind(object.CurrentFormat)) > 0 {
			since = time.Time{}
			return c, next
		}
		if since.IsZero() {
			since = now
		}
		if due := since.Add(Probation); due.After(now) {
			return c, due
		}
		logger.InfoContext(ctx, "raising the format level", "level", uint(object.CurrentFormat))
		c.Also = append(c.Also, func(tx *store.Tx) {
			_ = tx.Require(object.CurrentFormat) // no manager is behind in this snapshot
		})
		return c, next
	})
}
