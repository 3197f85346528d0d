package volumes

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"skep/appliance/wire/volumerpc"
	"skep/store"
	"skep/store/backupspec"
	"skep/store/object"
	rules "skep/store/volumes"
)

// The volumes of a backup set ([rules.Usage.BackupSet]) must be backed up at the same point in time. One step therefore
// backs up all of them, in one request to their home node. Each volume's result goes into its own record.

// backupAttempt is one volume's part of such a step.
type backupAttempt struct {
	v   *object.Volume
	req volumerpc.BackupRequest
	// tried is set once made and err have the outcome.
	tried bool
	made  *object.Backup
	err   error
	// noteBefore and noteAfter record what the target had before and after the backup.
	noteBefore, noteAfter effect
}

// backup makes the backups of a step, and returns how the record of each volume changes.
func (j *job) backup(ctx context.Context) (effect, error) {
	all := map[string]*backupAttempt{}
	var ready []*backupAttempt
	for _, v := range append([]*object.Volume{j.v}, j.companions()...) {
		a := j.prepareBackup(ctx, v)
		all[v.ID] = a
		if !a.tried {
			ready = append(ready, a)
		}
	}
	// If part of the set is missing, retention is turned off (the zero Keep keeps everything). The new backups could
	// otherwise displace the ones that match the newest backup of the missing volume.
	set := slices.DeleteFunc(rules.NewUsage(j.snap).BackupSet(j.v), func(m *object.Volume) bool { return m.Home == "" })
	if len(ready) < len(set) {
		for _, a := range ready {
			a.req.Keep = backupspec.Keep{}
		}
	}
	j.requestBackups(ctx, ready)
	var err error
	for _, a := range all {
		if errors.Is(a.err, volumerpc.ErrUnconfirmed) {
			return nil, a.err // nothing was tried, and the backup is still due when the home is confirmed
		}
		// Mend asks the node to repair the repository. A repair, or newly found damage, changes which older backups are
		// usable, so the target is listed again.
		if repaired := a.req.Mend && a.made != nil; repaired || isDamage(a.err) {
			a.noteAfter, _ = j.checkTarget(ctx, a.req.Repository, object.BackupStatus{Last: a.made, Proved: a.v.Backup.Proved})
		}
		err = cmp.Or(err, a.err)
	}
	return func(v *object.Volume, now time.Time) { j.noteBackup(all[v.ID], v, now) }, err
}

// companions returns the records of the step's other volumes.
func (j *job) companions() []*object.Volume { return j.batch[min(1, len(j.batch)):] }

func (j *job) prepareBackup(ctx context.Context, v *object.Volume) *backupAttempt {
	a := &backupAttempt{v: v, noteBefore: noChange, noteAfter: noChange}
	a.req, a.err = j.backupRequest(v)
	// The target is checked for lost backups first. Afterwards that could not be seen: a backup makes a new
	// repository in a target that was emptied, and retention may remove the last backup.
	if a.err == nil && v.Backup.Last != nil {
		a.noteBefore, a.err = j.checkTarget(ctx, a.req.Repository, v.Backup)
	}
	a.tried = a.err != nil
	return a
}

// requestBackups asks the home node to back up the volumes. If the request fails before the node has tried a volume
// that is due, that volume gets a request of its own.
func (j *job) requestBackups(ctx context.Context, attempts []*backupAttempt) {
	due := slices.DeleteFunc(slices.Clone(attempts), func(a *backupAttempt) bool { return a.req.Optional })
	optional := slices.DeleteFunc(slices.Clone(attempts), func(a *backupAttempt) bool { return !a.req.Optional })
	for i, first := range due {
		if first.tried {
			continue
		}
		req := first.req
		req.Progress = j.progress
		if i == 0 {
			for _, a := range slices.Concat(due[1:], optional) {
				req.With = append(req.With, a.req)
				req.Timeout = max(req.Timeout, a.req.Timeout)
				req.MaxPause, _ = rules.NewUsage(j.snap).Limits(first.v)
			}
		} else if due[0].made == nil {
			req.Keep = backupspec.Keep{} // The first request has failed, so this backup is not part of a set.
		}
		req.Report = func(id string, made *object.Backup, err error) {
			for _, a := range attempts {
				if a.v.ID == id {
					a.tried, a.made, a.err = true, made, err
				}
			}
		}
		made, err := j.nodes.Backup(ctx, j.node, req)
		req.Report(first.v.ID, made, err)
	}
}

// noteBackup writes the outcome of an attempt into the record of its volume.
func (j *job) noteBackup(a *backupAttempt, v *object.Volume, now time.Time) {
	b := &v.Backup
	before := a.v.Backup // the status when the step started
	b.Done = 0
	b.Total = 0
	if !a.tried || v.Target != a.v.Target {
		return // there is no outcome, or it is of a target that the volume no longer has
	}
	a.noteBefore(v, now)
	b.Answered = before.Asked
	b.Tried = now.UnixNano()
	b.Error = j.text(a.err)
	b.Failures++
	if a.err == nil {
		b.Failures = 0
	}
	if a.made != nil {
		// A node that reports the series has repaired the repository as asked, and read the backup back.
		repaired := a.req.Mend && a.made.Series != ""
		damagedAgain := b.DamageFound != before.DamageFound || isDamage(a.err)
		if repaired && !damagedAgain {
			b.Damage = ""
			b.DamageFound = 0
		}
		b.Emptied = !a.req.Accept && rules.Shrunk(a.made, b)
		b.Last = new(*a.made)
	}
	noteDamage(b, a.err, now)
	a.noteAfter(v, now)
}

func (j *job) backupRequest(v *object.Volume) (volumerpc.BackupRequest, error) {
	o := rules.OptionsOf(v)
	b := v.Backup
	repo, err := repository(j.snap, v.Target, v.Name)
	req := volumerpc.BackupRequest{
		Ref: refOf(v), Repository: repo, MaxPause: o.MaxPause, Keep: o.Keep, Zone: o.Zone, Dump: o.Dump,
		Node: rules.NodeName(j.snap, j.node), Timeout: o.Timeout, Silence: o.Silence, Accept: b.Accepted > b.Answered, Mend: b.Damage != "",
	}
	planner := backupPlanner{&evidence{snap: j.snap}, &clock{now: j.began}}
	// A companion whose own backup is not due is included only to keep the set at one point in time.
	req.Optional = v != j.v && !planner.backupDue(v)
	hasStandbys := rules.NewUsage(j.snap).Protection(v).Copies > 1 || len(standbyNodes([]*object.Volume{v})) > 0
	req.Uncopied = !hasStandbys && v.Move == nil
	if c := j.snap.Cluster(); c != nil {
		req.Swarm = c.ID
	}
	for other := range j.snap.Volumes.All() {
		if other.Home == j.node && other.Target != "" {
			req.BackedUp = append(req.BackedUp, other.Name)
		}
	}
	if b.Proved != nil {
		req.Proved = b.Proved.ID
	}
	return req, err
}

// backedUpOn returns the IDs of the volumes on a node whose files are backed up.
func backedUpOn(s *store.Snapshot, node string) (ids []string) {
	for v := range s.Volumes.All() {
		if v.Home == node && rules.BacksUpFiles(v) {
			ids = append(ids, v.ID)
		}
	}
	return ids
}
