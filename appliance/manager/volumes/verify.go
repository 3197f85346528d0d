package volumes

import (
	"context"
	"time"

	"skep/appliance/wire/volumerpc"
	"skep/store/object"
	rules "skep/store/volumes"
)

// A backup is useful only if it can be restored. The leader therefore has a volume's home, the node with its data,
// verify a backup at intervals and when a user asks. The node reads the backup back, or restores it into scratch space
// and runs the user's commands on it (package volumehost). This file decides when that is due, and writes the outcome
// into the volume's record.

const (
	// firstVerify is how long after backups were turned on the first one is verified. A week would
	// hide a mistake in the options for too long.
	firstVerify = time.Hour
	// After a verification that has failed, a newer backup is tried after verifyNewer, and the same
	// one after verifySame.
	verifyNewer = time.Hour
	verifySame  = 24 * time.Hour
)

// canVerify reports whether the home can verify a backup now.
func (bp *backupPlanner) canVerify(v *object.Volume) bool {
	return v.Target != "" && v.Move == nil
}

// verifyAsked reports whether a user's request for a verification is open, and can be carried out now.
func (bp *backupPlanner) verifyAsked(v *object.Volume) bool {
	return v.Backup.VerifyAsked != v.Backup.VerifyAnswered && bp.canVerify(v)
}

// verifyDue reports whether it is time to verify the newest backup.
func (bp *backupPlanner) verifyDue(v *object.Volume) bool {
	b := &v.Backup
	every := rules.OptionsOf(v).VerifyEvery
	hasBackup := b.Last != nil && !rules.LastIsGone(b)
	allowed := every != 0 && !bp.snap.Rehearsal()
	isWanted := hasBackup && allowed
	switch last := b.Verified; {
	case !isWanted || !bp.canVerify(v):
		return false
	case b.Damage != "":
		return false // the next backup repairs the repository, and is read back in any case
	case last == nil:
		return bp.elapsed(b.Since, min(every, firstVerify))
	case last.Error == "" && (last.Flaw == "" || b.Last.Flaw != ""):
		// The last verification passed, so the usual interval applies. But if it was of a flawed backup and a
		// good one has followed, the next case verifies that one sooner.
		return bp.elapsed(last.Ended, every)
	case last.Snapshot != b.Last.ID:
		return bp.elapsed(last.Ended, min(every, verifyNewer))
	default:
		return bp.elapsed(last.Ended, min(every, verifySame))
	}
}

// verify has the home verify a backup, and returns the change of the record that stores the outcome.
func (j *job) verify(ctx context.Context) (effect, error) {
	before := j.v.Backup
	o := rules.OptionsOf(j.v)
	req := volumerpc.RestoreTest{Ref: j.ref, Restore: o.Restore, Verify: o.Verify, Timeout: o.Timeout}
	asked := before.VerifyAsked != before.VerifyAnswered
	if asked {
		// A user waits for this one. It is restored even without commands, and at full speed.
		req.Snapshot = before.VerifySnapshot
		req.Scratch = true
	} else {
		req.Snapshot = before.Last.ID
		req.Rate = o.VerifyRate
	}
	if o.Restore != "" || o.Verify != "" {
		req.Service = rules.RestoreTestTask(j.snap, j.v, j.node)
		req.With = rules.RestoreTestCompanions(j.snap, j.v)
	}
	var proof volumerpc.Proof
	var err error
	if req.Repository, err = repository(j.snap, j.v.Target, j.v.Name); err == nil {
		proof, err = j.nodes.Verify(ctx, j.node, req)
	}
	if j.isTransient(err) {
		return nil, err // the error is temporary, so the step is repeated and nothing is recorded
	}
	// After a failure, list the target's backups: this one may be gone, or others may share its damage.
	noteTarget := noChange
	if err != nil {
		noteTarget, _ = j.checkTarget(ctx, req.Repository, before)
	}
	return func(v *object.Volume, now time.Time) {
		if v.Target != j.v.Target {
			return // the outcome is of a target that the volume no longer has
		}
		b := &v.Backup
		outcome := object.Verification{
			Snapshot: req.Snapshot, Ended: now.UnixNano(), Error: j.text(err), Flaw: proof.Backup.Flaw, Restored: proof.Restored, Checked: proof.Checked,
		}
		if asked {
			b.VerifyAnswered = before.VerifyAsked
			b.Reply = new(outcome)
		}
		// The outcome for an older backup says nothing about the newest, neither good nor bad.
		if before.Last != nil && before.Last.ID == req.Snapshot {
			b.Verified = new(outcome)
		}
		noteDamage(b, err, now)
		rules.NoteProof(v, proof.Backup, outcome)
		noteTarget(v, now)
	}, err
}

// unpackOn restores a backup into a new directory on the job's node. If the backup is a database dump with a restore
// command, a container of the service loads it.
func (j *job) unpackOn(ctx context.Context, repo volumerpc.Repository, from *object.VolumeRestore) (volumerpc.Result, error) {
	if from.Command == "" {
		return j.nodes.Unpack(ctx, j.node, j.ref, repo, from.Snapshot, j.progress)
	}
	return j.nodes.Load(ctx, j.node, volumerpc.RestoreTest{
		Ref: j.ref, Repository: repo, Snapshot: from.Snapshot, Restore: from.Command,
		Service: rules.RestoreTestTask(j.snap, j.v, j.node), Timeout: rules.OptionsOf(j.v).Timeout,
	}, j.progress)
}
