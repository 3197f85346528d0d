package volumes

import (
	"reflect"
	"slices"
	"time"

	"skep/store"
	"skep/store/object"
	rules "skep/store/volumes"
)

// pass is one iteration of the leader's loop for swarm volumes. It computes its decisions from the volumes' records in
// one snapshot of the store, and from the cached inventories, the nodes' lists of their volume directories. It does no
// I/O, so tests can run it without nodes.
//
// Its five parts share the evidence and the clock. [pass.decide] calls them in order. Each edits the drafts, which are
// copies of the records, and the drafts that end up different are stored. [pass.steps] derives the requests to the
// nodes.
type pass struct {
	*evidence
	*clock
	// recheck has the nodes whose inventories are needed again at once.
	recheck map[string]bool

	reconciler reconciler
	mover      mover
	copier     copier
	backups    backupPlanner
	failovers  failoverPlanner
}

func newPass(s *store.Snapshot, d *disks, now time.Time) *pass {
	e := &evidence{snap: s, usage: rules.NewUsage(s), disks: d, dirs: d.byVolume(), byID: map[string]*object.Volume{}}
	c := &clock{now: now}
	p := &pass{evidence: e, clock: c, recheck: map[string]bool{}}
	p.mover = mover{evidence: e, clock: c}
	p.copier = copier{evidence: e, clock: c}
	p.backups = backupPlanner{evidence: e, clock: c}
	p.reconciler = reconciler{evidence: e, clock: c, recheck: p.recheck}
	p.failovers = failoverPlanner{evidence: e, clock: c, mover: &p.mover, recheck: p.recheck}
	for v := range s.Volumes.All() {
		v = object.Copy(v)
		p.drafts = append(p.drafts, v)
		p.byID[v.ID] = v
	}
	for id, dirs := range p.dirs {
		if p.byID[id] == nil {
			p.reconciler.unrecorded = append(p.reconciler.unrecorded, dirs...)
		}
	}
	return p
}

// decide returns the changes of the records. They are one transaction, so the volumes of a task
// change their home together.
func (p *pass) decide() *store.Tx {
	// All records are corrected first, because the decisions for a volume also read those of its group.
	for _, v := range p.drafts {
		p.usage.ApplyDefaults(v)
		if !v.Removing && p.polled(v) {
			p.reconciler.reconcile(v)
		}
	}
	for _, v := range p.drafts {
		if !v.Removing && p.polled(v) {
			p.noteStop(v)
			p.mover.advance(v)
			p.mover.watchStartAfterMove(v)
			p.mover.noteVacancy(v)
			p.mover.noteFirstData(v)
			p.mover.restartVacantElsewhere(v)
			p.mover.followRestore(v)
			p.mover.drain(v)
			p.copier.chooseStandbys(v)
			p.backups.noteBackupStart(v)
			p.failovers.updateLease(v)
		}
	}
	tx := store.Begin(p.snap)
	for _, v := range p.drafts {
		old, _ := p.snap.Volumes.Get(v.ID)
		object.Lower(v, p.snap.Cluster().Level()) // clears the fields that the swarm's format level cannot store
		if v.Removing && p.allDirsGone(v) {
			// A user has removed the volume, and the nodes that are up have deleted its data. If a node that is down
			// still has some, it is set aside when that node returns.
			tx.Delete(v)
		} else if !sameRecord(old, v) {
			tx.Update(v)
		}
	}
	return tx
}

// sameRecord reports whether two records are equal. A list of copies that is nil equals an empty one.
func sameRecord(a, b *object.Volume) bool {
	x, y := *a, *b
	x.Copies, y.Copies = nil, nil
	return slices.Equal(a.Copies, b.Copies) && reflect.DeepEqual(x, y)
}
