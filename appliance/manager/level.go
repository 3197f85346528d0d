package manager

import (
	"context"
	"log/slog"
	"time"

	"skep/appliance/manager/loop"
	"skep/store"
	"skep/store/object"
)

// LevelProbation is how long all managers must be ready at a level before the swarm gets it.
const LevelProbation = 7 * 24 * time.Hour

// RaiseLevel gives the swarm a level when that is due, until ctx ends or the store fails.
func RaiseLevel(ctx context.Context, s store.Proposer, level object.Format, logger *slog.Logger) error {
	var since time.Time // when the last manager reached the level; zero while one is behind
	return loop.Follow(ctx, s, func(_ *store.Snapshot, ch store.Changes, now time.Time) (c loop.Changes, next time.Time) {
		snap := ch.Snapshot
		if snap.Cluster() == nil || snap.Cluster().Level() >= level || len(snap.Behind(level)) > 0 {
			since = time.Time{}
			return c, next
		}
		if since.IsZero() {
			since = now
		}
		if due := since.Add(LevelProbation); due.After(now) {
			return c, due
		}
		logger.InfoContext(ctx, "raising the format level", "level", uint(level))
		c.Also = append(c.Also, func(tx *store.Tx) {
			_ = tx.Require(level) // no manager is behind in this snapshot
		})
		return c, next
	})
}
