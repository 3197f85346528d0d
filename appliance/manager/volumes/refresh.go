package volumes

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"

	"skep/appliance/wire/volumerpc"
	"skep/store/object"
	rules "skep/store/volumes"
)

// A standby copy is a copy of a volume on another node, which the leader refreshes at intervals. One transfer of one
// volume is a sync ([volumerpc.SyncRequest]). A database may spread over several volumes, a group, so their
// copies must be from the same point in time. One step therefore refreshes a batch of volumes on one standby: for the
// first sync, the home freezes the tasks and takes the snapshots of all volumes, and the other syncs send those
// snapshots.
//
// The methods of copier decide which steps are due, and those of job carry a step out.

// refreshSteps returns the steps that are due for v's standbys, the standby that has waited longest first. A batch
// gets one step, which is returned only for its first volume.
func (cp *copier) refreshSteps(v *object.Volume) (steps []step) {
	copies := slices.Clone(v.Copies)
	slices.SortStableFunc(copies, func(a, b object.VolumeCopy) int { return cmp.Compare(a.Tried, b.Tried) })
	for _, c := range copies {
		if !cp.refreshable(v, c.Node) {
			continue
		}
		batch := cp.batch(v, c.Node)
		last := cp.finalSyncDue(batch, c.Node)
		// During a shutdown only the final sync runs. The power-off could interrupt any other, and leave the copies of a
		// group at different points in time.
		routine := cp.shutdownOf(v.Home) == nil
		leadsDueBatch := batch[0] == v && (last || (routine && cp.batchDue(batch, c.Node)))
		if !leadsDueBatch {
			continue
		}
		s := refreshStep(batch, c.Node)
		s.last = last
		steps = append(steps, s)
	}
	return steps
}

func refreshStep(batch []*object.Volume, node string) step {
	var otherIDs []string
	for _, m := range batch[1:] {
		otherIDs = append(otherIDs, m.ID)
	}
	return step{action: refresh, ref: refOf(batch[0]), node: node, with: strings.Join(otherIDs, " ")}
}

// refreshable reports whether a node's standby copy may be synced now.
func (cp *copier) refreshable(v *object.Volume, node string) bool {
	c := rules.CopyOn(v, node)
	wantsSyncs := c != nil && c.Standby() && !moveBlocksSyncs(v, node)
	bothReady := cp.up(node) && cp.confirmed(v)
	if !wantsSyncs || !bothReady {
		return false
	}
	// A restore that is short of disk space deletes the mirror (the home's local snapshot), and a sync would use that
	// space again.
	mirrorGaveWay := restoresOnHome(v) && !cp.openHome(v).Mirrored
	return !mirrorGaveWay && cp.maySyncTo(v, node)
}

func restoresOnHome(v *object.Volume) bool {
	return v.Move != nil && v.Move.Restore != nil && v.Move.To == v.Home
}

// moveBlocksSyncs reports whether a move has stopped the tasks, or sends its own syncs to a node.
func moveBlocksSyncs(v *object.Volume, node string) bool {
	m := v.Move
	if m == nil {
		return false
	}
	copiesToNode := m.To == node && m.Restore == nil && m.Phase == object.MoveCopying
	return rules.Halted(v) || copiesToNode
}

// batch returns the volumes, including v, whose copies on a node are refreshed in one step.
//
// A first copy may take hours, and a failing one may never succeed. Neither must delay the others, so first copies
// are not batched with complete ones, and a copy that has been failing for long is refreshed alone.
func (cp *copier) batch(v *object.Volume, node string) []*object.Volume {
	every := cp.usage.Protection(v).Every
	lags := func(m *object.Volume) bool {
		c := rules.CopyOn(m, node)
		return c.Error != "" && cp.elapsed(c.Taken, max(2*every, time.Minute)) // one sync fails whenever a task restarts
	}
	if lags(v) {
		return []*object.Volume{v}
	}
	return slices.DeleteFunc(cp.peers(v), func(m *object.Volume) bool {
		keepsUp := cp.refreshable(m, node) && !lags(m)
		return !keepsUp || hasCompleteCopy(m, node) != hasCompleteCopy(v, node)
	})
}

// batchDue reports whether a sync is due for any volume of a batch. Copies from different points in time, as after a
// move, cannot fail over, so they do not wait for the usual interval.
func (cp *copier) batchDue(batch []*object.Volume, node string) bool {
	first := rules.CopyOn(batch[0], node)
	return slices.ContainsFunc(batch, func(m *object.Volume) bool {
		c := rules.CopyOn(m, node)
		apart := c.Taken != first.Taken
		failed := c.Error != "" || first.Error != "" // syncDue has the delay for that
		needsRealigning := apart && !failed
		return cp.syncDue(m, c) || (needsRealigning && cp.elapsed(max(c.Tried, first.Tried), realignDelay))
	})
}

// ids returns the IDs of the volumes that a step is about.
func (s step) ids() []string { return append([]string{s.ref.ID}, strings.Fields(s.with)...) }

// volumesOf returns the records of a step's volumes. One that is gone is nil.
func (e *evidence) volumesOf(s step) (all []*object.Volume) {
	for _, id := range s.ids() {
		all = append(all, e.byID[id])
	}
	return all
}

// refreshObsolete reports whether a step is no longer needed, because one of its volumes is removed or moves, or
// because the node is no longer its standby.
func (cp *copier) refreshObsolete(s step) bool {
	return slices.ContainsFunc(cp.volumesOf(s), func(v *object.Volume) bool {
		removed := v == nil || v.Removing
		if removed || moveBlocksSyncs(v, s.node) {
			return true
		}
		c := rules.CopyOn(v, s.node)
		return c == nil || !c.Standby()
	})
}

// syncOutcome is the result of one volume's sync.
type syncOutcome struct {
	volumerpc.Result
	err error
}

// refresh brings a node's standby copies up to date with snapshots of the home. The effect that it returns writes the
// outcome for one volume of the batch into that volume's record.
func (j *job) refresh(ctx context.Context) (effect, error) {
	began := time.Now()
	outcomes, err := j.sendBatch(ctx)
	if err == nil {
		j.taken = outcomes[j.v.ID].Taken
	}
	return func(v *object.Volume, _ time.Time) {
		c := rules.CopyOn(v, j.node)
		o, tried := outcomes[v.ID]
		// One sync fails whenever a task restarts, which is not worth reporting.
		taskRestarted := errdefs.IsConflict(o.err) && j.failures == 0
		nothingToRecord := !tried || j.isTransient(o.err) || taskRestarted
		if c == nil || nothingToRecord {
			return
		}
		c.Error = j.text(o.err)
		if o.err != nil {
			// The copy is still as the last successful sync left it. The retry delay counts from the end of the failed sync,
			// however long that took.
			c.Tried = time.Now().UnixNano()
			return
		}
		c.Tried = began.UnixNano()
		if j.last {
			c.Tried = time.Now().UnixNano() // the node that is shutting down waits for its move for a time that counts from here
		}
		c.Epoch = v.Epoch
		noteCopied(c, o.Result)
		i := slices.IndexFunc(j.batch, func(m *object.Volume) bool { return m.ID == v.ID })
		keepBackupOlder(v, j.batch[i].Backup.Last, o.Taken)
	}, err
}

// keepBackupOlder corrects the time of v's last backup after a sync with the snapshot time taken. before was the last
// backup when that sync began, so it has older data than the copy, even if the home's clock has been set back since. A
// promotion and status compare the two times, and would otherwise prefer the backup.
func keepBackupOlder(v *object.Volume, before *object.Backup, taken int64) {
	if last := v.Backup.Last; last != nil && before != nil && last.ID == before.ID {
		last.Taken = min(last.Taken, taken-1)
	}
}

// noteCopied writes what a sync has sent into the entry of its copy.
func noteCopied(c *object.VolumeCopy, sent volumerpc.Result) {
	c.Taken = sent.Taken
	c.Size = sent.Size
	c.Files = sent.Files
	c.Measured = true
}

// maxIdle returns how long a sync may report no progress before it is cancelled. Directory scans report none, so the
// limit is generous: it allows for writing all data to a slow disk. It doubles with each failure, so that an even
// slower sync succeeds eventually.
func (j *job) maxIdle(maxPause time.Duration) time.Duration {
	const least, bytesPerSecond = 30 * time.Second, 10 << 20
	idle := least + maxPause
	for _, v := range j.batch {
		idle += time.Duration(v.Size/bytesPerSecond)*time.Second + time.Duration(v.Files)*time.Millisecond
	}
	return idle << min(j.failures, 8)
}

// sendBatch runs the syncs of a step. It returns their outcomes by the volume's ID, and the first error.
func (j *job) sendBatch(ctx context.Context) (outcomes map[string]syncOutcome, err error) {
	// The largest goes first, so that the copies are from different points in time only for a short time.
	batch := slices.Clone(j.batch)
	slices.SortStableFunc(batch, func(a, b *object.Volume) int { return cmp.Compare(b.Size, a.Size) })
	if j.quick {
		// A crash is now likely to come between two syncs in any order. The copies that are ahead then have to be rebuilt
		// from their earlier states, which must not take as long as it would for the largest.
		slices.Reverse(batch)
	}
	usage := rules.NewUsage(j.snap)
	maxPause, rate := usage.Limits(j.v)
	maxPause = usage.SyncPause(j.v, maxPause)
	req := volumerpc.SyncRequest{From: j.v.Home, To: j.node, Mode: volumerpc.Instant, MaxPause: maxPause, MaxIdle: j.maxIdle(maxPause)}
	for _, v := range batch[1:] {
		req.With = append(req.With, refOf(v))
	}
	outcomes = map[string]syncOutcome{}
	for i, v := range batch {
		req.Ref = refOf(v)
		req.Rate = cmp.Or(rules.OptionsOf(v).Rate, rate)
		req.MayShrink = mayShrink(usage, v)
		if j.last {
			req.Rate = 0
			req.MaxPause = finalSyncPause
		}
		sent, copyErr := j.nodes.Copy(ctx, req, j.progress)
		outcomes[v.ID] = syncOutcome{Result: sent, err: copyErr}
		if copyErr != nil && i == 0 {
			// The others have no snapshot to send, and stay at the point in time that they share with this one.
			for _, m := range batch[1:] {
				outcomes[m.ID] = syncOutcome{err: fmt.Errorf("volume %s: %w", v.Name, copyErr)}
			}
			return outcomes, copyErr
		}
		err = cmp.Or(err, copyErr)
		// The remaining syncs take no snapshot, but ask for the one that the first sync took.
		req.At = outcomes[batch[0].ID].Taken
		req.With = nil
	}
	return outcomes, err
}
