package loop

import (
	"maps"
	"reflect"
	"slices"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/object"
)

// Unit decides on the changes for one unit of work, for example one service.
type Unit func(snap *store.Snapshot, id string, now time.Time) (c Changes, next time.Time)

// Each returns a Plan that calls unit, in the order of the IDs, for the units of work
// that find returns and for those whose next time has come.
func Each(find func(prev *store.Snapshot, ch store.Changes) []string, unit Unit) Plan {
	due := map[string]time.Time{}
	return func(prev *store.Snapshot, ch store.Changes, now time.Time) (Changes, time.Time) {
		ids := find(prev, ch)
		for id, at := range due {
			if !at.After(now) {
				ids = append(ids, id)
			}
		}
		slices.Sort(ids)
		var all Changes
		for _, id := range slices.Compact(ids) {
			c, next := unit(ch.Snapshot, id, now)
			c.cut()
			all.Add(c)
			if !c.Empty() {
				next = now // the write may fail: decide again
			}
			if next.IsZero() {
				delete(due, id)
				continue
			}
			due[id] = next
		}
		var next time.Time
		for _, at := range due {
			next = Earliest(next, at)
		}
		return all, next
	}
}

// Services returns the IDs of the services that the changes concern: of changed services
// and tasks, and all services if the swarm's settings of orchestration changed.
func Services(prev *store.Snapshot, ch store.Changes) []string {
	ids := map[string]bool{}
	every := ch.All
	for _, k := range ch.Keys {
		switch k.Kind {
		case object.KindService:
			ids[k.ID] = true
		case object.KindTask:
			if t, ok := ch.Snapshot.Tasks.Get(k.ID); ok {
				ids[t.ServiceID] = true
			} else if prev != nil {
				if t, ok := prev.Tasks.Get(k.ID); ok {
					ids[t.ServiceID] = true
				}
			}
		case object.KindCluster:
			every = every || !reflect.DeepEqual(orchestration(prev), orchestration(ch.Snapshot))
		default:
		}
	}
	if every {
		for s := range ch.Snapshot.Services.All() {
			ids[s.ID] = true
		}
		// Tasks and revisions of deleted services are still to be cleaned up.
		for id := range ch.Snapshot.Tasks.Groups(store.ByService) {
			ids[id] = true
		}
		for r := range ch.Snapshot.Revisions.All() {
			ids[r.ServiceID] = true
		}
	}
	return slices.Collect(maps.Keys(ids))
}

func orchestration(s *store.Snapshot) *swarm.OrchestrationConfig {
	if s == nil || s.Cluster() == nil {
		return nil
	}
	return &s.Cluster().Spec.Orchestration
}
