package volumes

import (
	"context"
	"maps"
	"slices"
	"time"

	"skep/appliance/wire/volumerpc"
	"skep/store/object"
)

// A failover loses the writes since the last sync. A volume with automatic failover and no option every therefore gets
// quick syncs between its regular ones, whenever its home reports a change and the nodes can afford one.
//
// Quick syncs are an extra, on which no other rule relies. A failure of one is not recorded, so max_loss and the problems
// in status depend only on the regular syncs, which are due five minutes after the last recorded sync. Their successes
// are recorded only now and then, since each record is a write to the disk of every manager. A failover does not depend
// on that, because it asks the standby what it has.

const (
	// quickInterval is the least time from the start of a quick sync to that of the next.
	quickInterval = time.Second
	// quickShare limits the time that a node spends in quick syncs to one part in so many.
	quickShare = 4
	// recordInterval is the least time between two quick syncs that are written into the record.
	recordInterval = 10 * time.Second
	// watchRetry is the delay after a home has failed to watch for changes, as one of version 1.2.0 always does.
	watchRetry = 5 * time.Second
)

// quickPace is the timing of the quick syncs of one group to one standby.
type quickPace struct {
	home string
	// usual is the length to expect of a sync, and next the earliest time for another.
	usual time.Duration
	next  time.Time
	// busyUntil is when the group stops counting as one that uses its nodes' time.
	busyUntil time.Time
	// changed is set once the home has asked for a sync. stopWatch is set while the leader waits for that.
	changed   bool
	stopWatch context.CancelFunc
}

// quickResult is a quick sync that has succeeded: its snapshot time, and the effect that records it.
type quickResult struct {
	taken  int64
	record effect
}

// quickSteps returns the quick syncs that may run if their volumes have changed. Only a whole group whose copies are in
// order gets them, and the regular syncs deal with anything else.
func (cp *copier) quickSteps() (steps []step) {
	for _, v := range cp.drafts {
		if len(v.Copies) == 0 || !cp.usage.Protection(v).Quick || cp.shutdownOf(v.Home) != nil {
			continue
		}
		group := cp.peers(v)
		if len(group) == 0 || group[0] != v {
			continue // the first stands for all
		}
		for _, c := range v.Copies {
			if !slices.ContainsFunc(group, func(m *object.Volume) bool { return !cp.keepsUp(m, c.Node) }) {
				s := refreshStep(group, c.Node)
				s.quick = true
				steps = append(steps, s)
			}
		}
	}
	return steps
}

// keepsUp reports whether a node's copy of v can be synced now, and has got its last regular sync from the present home.
func (cp *copier) keepsUp(v *object.Volume, node string) bool {
	if !cp.refreshable(v, node) || cp.dirOn(v, node) == nil {
		return false
	}
	return slices.ContainsFunc(v.Copies, func(c object.VolumeCopy) bool {
		return c.Node == node && c.Taken != 0 && c.Epoch == v.Epoch && c.Error == ""
	})
}

// runQuickSyncs starts the quick syncs that are due, and has the homes watch the other volumes that have rested.
func (ctl *controller) runQuickSyncs(ctx context.Context, p *pass) {
	steps := p.copier.quickSteps()
	for s, q := range ctl.paces {
		if slices.Contains(steps, s) {
			continue
		}
		if q.stopWatch != nil {
			q.stopWatch()
		}
		// A step is also missing during a sync, and until its nodes have been polled again. Its timing outlasts that.
		if p.obsolete(s) {
			delete(ctl.paces, s)
		}
	}
	maps.DeleteFunc(ctl.disks.quick, func(at place, _ quickResult) bool { return p.byID[at.volume] == nil })
	for _, s := range steps {
		if ctl.paces[s] == nil {
			ctl.paces[s] = &quickPace{home: p.byID[s.ref.ID].Home}
		}
	}
	// If they have to take turns, the one that has waited longest goes first.
	slices.SortStableFunc(steps, func(a, b step) int { return ctl.paces[a].next.Compare(ctl.paces[b].next) })
	for _, s := range steps {
		switch q := ctl.paces[s]; {
		case q.changed:
			ctl.beginIfAdmitted(ctx, p, s)
		case q.stopWatch == nil && p.reached(q.next):
			ctl.watch(ctx, p, s, q)
		}
	}
}

// watch waits in the background until the home asks for the quick sync s.
func (ctl *controller) watch(ctx context.Context, p *pass, s step, q *quickPace) {
	var homes []volumerpc.Ref
	var times []int64
	for _, v := range p.volumesOf(s) {
		homes = append(homes, refOf(v))
		times = append(times, p.dirOn(v, s.node).Taken)
	}
	watching, stop := context.WithCancel(ctx)
	q.stopWatch = stop
	ctl.spawn(ctx, func() func() error {
		defer stop()
		err := ctl.Nodes.AwaitChange(watching, q.home, homes, slices.Min(times))
		failed := err != nil && watching.Err() == nil
		return func() error {
			q.stopWatch = nil
			q.changed = err == nil
			if failed {
				q.next = time.Now().Add(watchRetry)
			}
			return nil
		}
	})
}

// endQuickSync keeps the result of a quick sync, and sets the time of the next. The groups that keep one of its nodes busy
// share that node's time equally.
func (ctl *controller) endQuickSync(j *job, record effect, now time.Time) {
	if j.taken != 0 {
		for _, at := range j.places() {
			ctl.disks.quick[at] = quickResult{taken: j.taken, record: record}
		}
	}
	q := ctl.paces[j.step]
	if q == nil {
		return
	}
	sharers := 1
	for s, other := range ctl.paces {
		sharesNode := slices.ContainsFunc([]string{other.home, s.node}, func(node string) bool { return node == q.home || node == j.node })
		isBusy := ctl.jobs[s] != nil || now.Before(other.busyUntil)
		if other != q && sharesNode && isBusy {
			sharers++
		}
	}
	// A slow sync says little about the usual, and neither do those that catch up after it. A rest would only make the
	// copy older then, so the estimate at most doubles with each sync.
	q.usual = min(now.Sub(j.began), max(2*q.usual, quickInterval/quickShare))
	q.next = j.began.Add(max(quickInterval, q.usual*time.Duration(quickShare*sharers)))
	q.busyUntil = q.next.Add(quickInterval)
	q.changed = false
}

// hasUnrecordedSync reports whether a copy is ahead of its entry only because of quick syncs.
func (e *evidence) hasUnrecordedSync(v *object.Volume, c *object.VolumeCopy) bool {
	d := e.dirOn(v, c.Node)
	last, synced := e.disks.quick[place{v.ID, c.Node}]
	if !synced || d == nil || d.Role != volumerpc.Copy {
		return false
	}
	ofPresentHome := d.Epoch == v.Epoch && c.Epoch == v.Epoch
	return ofPresentHome && d.Taken == last.taken && d.Taken != c.Taken
}

// recordQuickSyncs writes the last quick sync into each entry that has not changed for recordInterval.
func (r *reconciler) recordQuickSyncs(v *object.Volume) {
	for _, c := range v.Copies {
		if r.hasUnrecordedSync(v, &c) && r.elapsed(c.Tried, recordInterval) {
			r.disks.quick[place{v.ID, c.Node}].record(v, r.now)
		}
	}
}
