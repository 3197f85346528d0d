package skepapi

import (
	"context"
	"slices"
	"time"

	"skep/admin/engine/swarmstate"
	"skep/admin/problems"
	"skep/store"
	"skep/store/pace"
)

// rewordingDelay is long because a problem may quote a stored error, such as that of a daily backup, which keeps its old
// wording until the next attempt.
const rewordingDelay = 48 * time.Hour

// UpdateAcceptedWording runs on managers until ctx ends. It gives the acceptances that an older version has stored the
// hashes of today's texts, so that their problems open again when they change.
func (a *MonitorAPI) UpdateAcceptedWording(ctx context.Context) error {
	for pace.Pause(ctx, rewordingDelay) == nil {
		_ = a.updateAcceptedWording(ctx) // without a leader, the problems stay accepted until the next attempt
	}
	return ctx.Err()
}

func (a *MonitorAPI) updateAcceptedWording(ctx context.Context) error {
	all := problems.All(a.Facts(ctx, a.State.Info(ctx)))
	return a.State.Change(ctx, func(s *store.Snapshot, tx *store.Tx) error {
		cluster := swarmstate.Clone(s.Cluster())
		next := problems.WithCurrentWording(cluster.Accepted, all)
		if !slices.Equal(next, cluster.Accepted) {
			cluster.Accepted = next
			tx.Update(cluster)
		}
		return nil
	})
}
