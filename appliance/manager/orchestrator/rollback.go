package orchestrator

import (
	"context"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/object"
)

// RollBack adds to tx the return of a service to its previous spec, with all that follows from that spec, such as the
// options of its volumes. It must give the same result for the same state. After an error tx is dropped.
type RollBack func(ctx context.Context, tx *store.Tx, svc *object.Service, reason string, now time.Time) error

// reverter ends a failed update whose failure action is rollback.
type reverter func(tx *store.Tx, svc *object.Service, reason string, now time.Time)

func revertSpec(tx *store.Tx, svc *object.Service, reason string, now time.Time) {
	store.RollbackService(tx, svc, true, reason, now)
}

// orPause pauses the update if its rollback is refused, for example because that would give a volume two writers.
func (rollBack RollBack) orPause(ctx context.Context) reverter {
	return func(tx *store.Tx, svc *object.Service, reason string, now time.Time) {
		// A refusal may leave half of the rollback in its transaction, so the first attempt has one of its own.
		err := rollBack(ctx, store.Begin(tx.Base()), svc, reason, now)
		if err == nil {
			_ = rollBack(ctx, tx, svc, reason, now) // it has just succeeded on this state
			return
		}
		paused := svc.Clone().(*object.Service)
		if paused.UpdateStatus == nil {
			paused.UpdateStatus = &swarm.UpdateStatus{StartedAt: &now}
		}
		paused.UpdateStatus.State = swarm.UpdateStatePaused
		paused.UpdateStatus.Message = "update paused because a task has failed, and the service cannot be rolled back: " + err.Error()
		tx.Update(paused)
	}
}
