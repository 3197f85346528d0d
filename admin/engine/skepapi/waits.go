package skepapi

import (
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/problems"
	"skep/store"
	"skep/store/object"
	"skep/store/startorder"
)

// waitOf returns what holds back a service, or nil. That depends on other services, so it is never cached.
func waitOf(s *store.Snapshot, o *object.Service) *problems.Wait {
	after, waits := startorder.Waiting(s, o)
	if !waits && !o.AwaitsPreDeploy() {
		return nil
	}
	w := problems.Wait{For: after.For, Why: after.Why, Missing: after.Missing, Failed: o.Order.Run.Error}
	held, since := heldTasks(s, o)
	if waits || o.ClearedVersion().Index == 0 {
		w.Held = held
	}
	switch t, ok := s.Tasks.Get(o.Order.Run.Task); {
	case ok && t.NodeID == "" && t.Status.Err != "":
		w.Pending, w.Since = t.Status.Err, t.CreatedAt
	case !waits:
	case held > 0:
		w.Since = since
	case o.Order.Run.State == object.PreDeployDue && o.UpdateStatus != nil:
		w.Since = o.UpdatedAt
	default:
		w.Since = drainedSince(s, o)
	}
	return &w
}

// heldTasks counts the tasks that lack nothing but their release, and returns when the first was created.
func heldTasks(s *store.Snapshot, o *object.Service) (n uint64, since time.Time) {
	for t := range s.Tasks.By(store.Unsettled, o.ID) {
		if t.DesiredState != swarm.TaskStateReady || t.Status.Err != "" {
			continue
		}
		if n++; since.IsZero() || t.CreatedAt.Before(since) {
			since = t.CreatedAt
		}
	}
	return n, since
}

// drainedSince returns the last change of a drained node that keeps a task of the service, or zero.
func drainedSince(s *store.Snapshot, o *object.Service) time.Time {
	for t := range s.Tasks.By(store.ByService, o.ID) {
		if n, ok := s.Nodes.Get(t.NodeID); ok && n.Spec.Availability == swarm.NodeAvailabilityDrain && !object.Ended(t.DesiredState) && !object.Over(t) {
			return n.UpdatedAt
		}
	}
	return time.Time{}
}
