package reaper

import (
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/manager/loop"
	"skep/store"
	"skep/store/labelspec"
	"skep/store/object"
)

// Runs deletes the jobs that "skep stack run" has left behind. That command runs a one-off job for as long as its
// client is connected, and the manager that serves the client rewrites the job's service regularly as a sign of life.
// If that manager fails, the writes stop, and the job must not run on for ever.
//
// The map has a lease for each such service, by its ID. The leases are only in the leader's memory, and a new leader
// begins them anew, so the clocks of two machines are never compared.
type Runs map[string]lease

// lease has the last version of a service that this leader has seen, and the time at which the service is deleted
// unless it gets another.
type lease struct {
	version swarm.Version
	end     time.Time
}

// Plan is the [loop.Plan] that deletes a run which no manager has written for [labelspec.RunLease].
func (r Runs) Plan(_ *store.Snapshot, ch store.Changes, now time.Time) (c loop.Changes, next time.Time) {
	renew := func(svc *object.Service) {
		if labelspec.IsRun(svc.Spec.Annotations) && r[svc.ID].version != svc.Version {
			r[svc.ID] = lease{version: svc.Version, end: now.Add(labelspec.RunLease)}
		}
	}
	if ch.All {
		for svc := range ch.Snapshot.Services.All() {
			renew(svc)
		}
	}
	for _, k := range ch.Keys {
		if k.Kind != object.KindService {
			continue
		}
		if svc, ok := ch.Snapshot.Services.Get(k.ID); ok {
			renew(svc)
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
