package reaper

import (
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/manager/loop"
	"skep/store"
	"skep/store/labelspec"
	"skep/store/object"
)

// Runs has the jobs of "skep stack run" by their IDs, and the last write of each that this leader has seen.
// A new leader begins the leases anew, so no two clocks are compared.
type Runs map[string]lease

type lease struct {
	version swarm.Version
	end     time.Time
}

// Plan is the [loop.Plan] that deletes a run which no manager has written for [labelspec.RunLease].
func (r Runs) Plan(_ *store.Snapshot, ch store.Changes, now time.Time) (c loop.Changes, next time.Time) {
	note := func(svc *object.Service) {
		if labelspec.IsRun(svc.Spec.Annotations) && r[svc.ID].version != svc.Version {
			r[svc.ID] = lease{version: svc.Version, end: now.Add(labelspec.RunLease)}
		}
	}
	if ch.All {
		for svc := range ch.Snapshot.Services.All() {
			note(svc)
		}
	}
	for _, k := range ch.Keys {
		if k.Kind != object.KindService {
			continue
		}
		if svc, ok := ch.Snapshot.Services.Get(k.ID); ok {
			note(svc)
		}
	}
	for id, l := range r {
		switch svc, exists := ch.Snapshot.Services.Get(id); {
		case !exists:
			delete(r, id)
		case l.end.After(now):
			next = loop.Earliest(next, l.end)
		default:
			c.Delete = append(c.Delete, svc)
		}
	}
	return c, next
}
