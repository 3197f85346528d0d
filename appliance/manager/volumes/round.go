package volumes

import (
	"reflect"
	"slices"
	"time"

	"skep/store"
	"skep/store/object"
	rules "skep/store/volumes"
)

// round is one decision, on one snapshot and what is known of the disks. It does no I/O.
// Its parts share the evidence and the clock. The round calls them in order, and derives the steps for the nodes.
type round struct {
	*evidence
	*clock
	// recheck has the nodes whose inventories are needed again at once.
	recheck map[string]bool

	reconciler reconciler
	mover      mover
	copier     copier
	backups    backupPlanner
	guardian   guardian
}

func newRound(s *store.Snapshot, d *disks, now time.Time) *round {
	e := &evidence{snap: s, usage: rules.NewUsage(s), disks: d, dirs: d.byVolume(), byID: map[string]*object.Volume{}}
	c := &clock{now: now}
	r := &round{evidence: e, clock: c, recheck: map[string]bool{}, mover: mover{e, c}, copier: copier{e, c}, backups: backupPlanner{e, c}}
	r.reconciler = reconciler{evidence: e, clock: c, recheck: r.recheck}
	r.guardian = guardian{evidence: e, clock: c, mover: &r.mover, recheck: r.recheck}
	for v := range s.Volumes.All() {
		v = object.Copy(v)
		r.drafts = append(r.drafts, v)
		r.byID[v.ID] = v
	}
	for id, dirs := range r.dirs {
		if r.byID[id] == nil {
			r.reconciler.unrecorded = append(r.reconciler.unrecorded, dirs...)
		}
	}
	return r
}

// decide returns the changes of the records. They are one transaction, so the volumes of a task
// change their home together.
func (r *round) decide() *store.Tx {
	// All records are corrected first, because the decisions for a volume also read those of its group.
	for _, v := range r.drafts {
		if !v.Removing && r.surveyed(v) {
			r.reconciler.reconcile(v)
		}
	}
	for _, v := range r.drafts {
		if !v.Removing && r.surveyed(v) {
			r.mover.advance(v)
			r.mover.followArrival(v)
			r.mover.noteVacancy(v)
			r.mover.leaveVacant(v)
			r.mover.drain(v)
			r.copier.chooseStandbys(v)
			r.backups.noteBackups(v)
			r.guardian.guard(v)
		}
	}
	tx := store.Begin(r.snap)
	for _, v := range r.drafts {
		old, _ := r.snap.Volumes.Get(v.ID)
		object.Lower(v, r.snap.Cluster().Level())
		if v.Removing && r.vanished(v) {
			tx.Delete(v)
		} else if !same(old, v) {
			tx.Update(v)
		}
	}
	return tx
}

// same reports whether two records are equal. A list of copies that is nil equals an empty one.
func same(a, b *object.Volume) bool {
	x, y := *a, *b
	x.Copies, y.Copies = nil, nil
	return slices.Equal(a.Copies, b.Copies) && reflect.DeepEqual(x, y)
}
