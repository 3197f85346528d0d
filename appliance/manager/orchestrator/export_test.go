package orchestrator

import (
	"time"

	"skep/appliance/manager/loop"
	"skep/store"
)

// Plan decides on all slots of a service.
func Plan(snap *store.Snapshot, id string, now time.Time) (loop.Changes, time.Time) {
	r := decide(snap, id, nil, newIdleSlots(nil), now, revertSpec)
	return r.changes, r.next
}

// Concerned returns the services to decide on.
func Concerned(before *store.Snapshot, ch store.Changes) []string {
	agenda := loop.Agenda{}
	concerned(agenda, before, ch)
	return agenda.Services()
}
