package volumes

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/wire/volumerpc"
	"skep/store"
	"skep/store/object"
	"skep/store/pace"
	rules "skep/store/volumes"
)

// This file decides when a volume is backed up, and how many backups a node runs at a time. backupjob.go makes the
// backups, and verify.go checks that they can be restored. Both run as steps (requests from the leader) on the volume's
// home, the node with its data. The target is the storage that receives the backups, and has one repository for each
// volume. A backup set is the volumes that must be backed up at the same point in time.
//
// A user's request for a backup is open while Asked differs from Answered in the volume's [object.BackupStatus].

const (
	// backupRetry is the delay after a failed backup, and after damage was found.
	backupRetry = 15 * time.Minute
	// A snapshot that exceeds max_pause has frozen the tasks for nothing, so the delay before the next attempt doubles up
	// to longestBackOff. uncountedBackOff is used if the swarm's format level is too low to store the number of failures.
	longestBackOff   = 8 * time.Hour
	uncountedBackOff = 2 * time.Hour
	// A node has only a few slots for backups (perNode). A backup that runs for longer than its slot time continues, but
	// frees its slot, so that it cannot block the others. A dump's slot time is short, because the user's command may
	// hang.
	dumpSlotTime  = 15 * time.Second
	filesSlotTime = 30 * time.Minute
	// dumpWarmUp is how long a task must have run before a scheduled dump. A database that is still starting refuses it.
	dumpWarmUp = 30 * time.Second
)

// backupPlanner is the part of a pass that decides when backups are made and verified.
type backupPlanner struct {
	*evidence
	*clock
}

// noteBackupStart records the time from which a volume's backup schedule counts.
func (bp *backupPlanner) noteBackupStart(v *object.Volume) {
	needsStart := v.Backup.Since == 0 || inFuture(v.Backup.Since, bp.now)
	if v.Target != "" && needsStart {
		v.Backup.Since = bp.now.UnixNano()
	}
}

// inFuture reports whether a timestamp is so far ahead that it must come from a clock that was wrong. Waiting for it
// could stop the backups for years.
func inFuture(instant int64, now time.Time) bool { return instant > now.Add(time.Hour).UnixNano() }

// isBackupOrVerify reports whether a step is a backup or a verification. Those change no directory.
func (s step) isBackupOrVerify() bool { return s.action == backup || s.action == verify }

// backupSteps returns the backup and the verification that are due.
func (bp *backupPlanner) backupSteps(v *object.Volume) (steps []step) {
	if !bp.canBackUp(v) {
		return nil
	}
	due := bp.backupDue(v)
	if due && !bp.dumpAwaitsTask(v) && !slices.ContainsFunc(bp.usage.BackupSet(v), bp.isBeingChecked) {
		steps = append(steps, bp.backupStep(v))
	}
	// A verification that no user has asked for waits while a backup is due. That backup replaces the
	// newest one, and may remove it.
	if bp.verifyAsked(v) || (!due && bp.verifyDue(v)) {
		steps = append(steps, step{action: verify, ref: refOf(v), node: v.Home, settings: backupSettings(v, verify)})
	}
	return steps
}

func (bp *backupPlanner) canBackUp(v *object.Volume) bool {
	return bp.confirmed(v) && !rules.Halted(v) && !restoresOnHome(v)
}

// dumpAwaitsTask reports whether a scheduled dump has to wait for the task in which it runs, as after a reboot or during
// an update. If that task never starts, the backup is reported as overdue. A user's request does not wait, and neither
// does a volume whose services are stopped: those fail, and say why.
func (bp *backupPlanner) dumpAwaitsTask(v *object.Volume) bool {
	isAsked := v.Backup.Asked != v.Backup.Answered
	if rules.OptionsOf(v).Dump == "" || isAsked {
		return false
	}
	tasks := bp.wantedTasks([]*object.Volume{v})
	canDump := func(t *object.Task) bool {
		return t.Status.State == swarm.TaskStateRunning && bp.elapsed(t.RunningSince, dumpWarmUp)
	}
	return len(tasks) > 0 && !slices.ContainsFunc(tasks, canDump)
}

// isBeingChecked reports whether a volume is unavailable for backups only until its home's next inventory, as it is
// after each step of a move. The rest of its backup set waits for it, because their backups would otherwise have no
// matching backup of this volume.
func (bp *backupPlanner) isBeingChecked(stored *object.Volume) bool {
	v := bp.byID[stored.ID]
	return bp.healthy(v) && (!bp.polled(v) || !bp.confirmed(v))
}

// backupStep returns the step that backs up v with the rest of its backup set. If several of them are due, each has such
// a step, and admitsBackup lets only the first run.
func (bp *backupPlanner) backupStep(v *object.Volume) step {
	s := step{action: backup, ref: refOf(v), node: v.Home, settings: backupSettings(v, backup)}
	var with []string
	for _, stored := range bp.usage.BackupSet(v)[1:] {
		m := bp.byID[stored.ID]
		if m.Home == v.Home && bp.polled(m) && bp.canBackUp(m) {
			with = append(with, m.ID)
			s.settings += backupSettings(m, backup)
		}
	}
	s.with = strings.Join(with, " ")
	return s
}

// backupSettings returns the settings of a backup or a verification as one string. If they change, the running step is
// cancelled and starts again. A user who corrects a command that hangs therefore does not have to wait for its timeout.
func backupSettings(v *object.Volume, a action) string {
	o := rules.Effective(v)
	if a == backup {
		return fmt.Sprintf("%q", []string{v.Target, o["dump"], o["timeout"]})
	}
	asked := v.Backup.VerifyAsked != v.Backup.VerifyAnswered
	return fmt.Sprintf("%q %t", []string{v.Target, o["restore"], o["verify"], o["timeout"], o["verify_every"], o["verify_rate"]}, asked)
}

// backupObsolete reports whether a backup or a verification should be cancelled.
func backupObsolete(batch []*object.Volume, s step) bool {
	var settings strings.Builder
	for _, v := range batch {
		if v == nil || rules.Halted(v) {
			return true
		}
		settings.WriteString(backupSettings(v, s.action))
	}
	givesWay := s.action == verify && batch[0].Move != nil
	return givesWay || s.settings != settings.String()
}

// backupDue reports whether a backup was requested, is scheduled, or should be retried. Several missed scheduled times
// result in one backup.
func (bp *backupPlanner) backupDue(v *object.Volume) bool {
	b := &v.Backup
	o := rules.OptionsOf(v)
	lastIsNoGood := b.Error != "" || rules.LastIsGone(b)
	newDamage := b.DamageFound > b.Tried
	hasBackups := v.Target != "" && o.Backup != ""
	switch {
	case !hasBackups || bp.snap.Rehearsal():
		return false
	case b.Asked != b.Answered, inFuture(b.Tried, bp.now):
		return true
	case rules.FrozeTooLong(b.Error):
		return bp.elapsed(b.Tried, backOff(b.Failures)) // whatever the schedule says
	case rules.Unmended(b.Error): // Each attempt reads the whole repository, and adds a backup.
		if bp.elapsed(b.Tried, backOff(b.Failures)) {
			return true
		}
	case lastIsNoGood && bp.elapsed(b.Tried, backupRetry):
		return true
	case newDamage && bp.elapsed(b.DamageFound, backupRetry):
		return true // a backup repairs the repository
	}
	return bp.reached(o.Schedule.Next(time.Unix(0, max(b.Since, b.Tried))))
}

// backOff returns the delay after consecutive failed backups. failures is 0 if the swarm cannot store that count.
func backOff(failures int) time.Duration {
	if failures <= 0 {
		return uncountedBackOff
	}
	return pace.Backoff{First: backupRetry, Max: longestBackOff}.After(failures - 1)
}

// admitsBackup reports whether a backup or a verification may start now. Unlike in [controller.admits], the volume's
// other steps do not matter, because these two change no directory.
func (ctl *controller) admitsBackup(p *pass, s step) bool {
	ahead := 0
	for o, j := range ctl.jobs {
		if o.node != s.node || o.action != s.action {
			continue
		}
		if slices.ContainsFunc(o.ids(), func(id string) bool { return slices.Contains(s.ids(), id) }) {
			return false
		}
		// A backup that has exceeded its slot time no longer counts.
		if s.action == verify || !p.reached(j.began.Add(slotTimeOf(j.v))) {
			ahead++
		}
	}
	if s.action == verify {
		// One at a time, so that verify_rate also limits the node. One that a user waits for is not delayed.
		return ahead == 0 || p.backups.verifyAsked(p.byID[s.ref.ID])
	}
	return ahead < perNode
}

func slotTimeOf(v *object.Volume) time.Duration {
	if rules.OptionsOf(v).Dump != "" {
		return dumpSlotTime
	}
	return filesSlotTime
}

func noChange(*object.Volume, time.Time) {}

// checkTarget lists the backups in the target, and returns an effect that corrects the record, whose status was known
// when the list was requested. A damaged repository is not an error here, because the next backup repairs it.
func (j *job) checkTarget(ctx context.Context, repo volumerpc.Repository, known object.BackupStatus) (effect, error) {
	list, err := j.nodes.Backups(ctx, j.node, repo)
	switch {
	case isDamage(err):
		return noChange, nil
	case err != nil:
		return noChange, err
	}
	return func(v *object.Volume, now time.Time) { rules.NoteHistory(v, known, list, now) }, nil
}

// isDamage reports whether an error says that the repository is damaged. A failed listing says so only in its text.
func isDamage(err error) bool {
	return errdefs.IsDataLoss(err) || strings.Contains(errorText(err), "the repository is damaged")
}

// noteDamage records err in b if it says that the repository is damaged.
func noteDamage(b *object.BackupStatus, err error, now time.Time) {
	if !isDamage(err) {
		return
	}
	if b.Damage == "" {
		b.DamageFound = now.UnixNano()
	}
	b.Damage = errorText(err)
}

// repository returns a volume's repository in a backup target. target is the name of the secret that describes it.
func repository(s *store.Snapshot, target, volume string) (volumerpc.Repository, error) {
	for secret := range s.Secrets.By(store.ByName, target) {
		return volumerpc.Repository{Target: secret.Spec.Data, Volume: volume}, nil
	}
	return volumerpc.Repository{}, fmt.Errorf("there is no secret %s that describes the backup target", target)
}

// noteProgress writes the progress of a move or a backup into the record.
func (j *job) noteProgress(v *object.Volume, _ time.Time) {
	if j.action == backup {
		v.Backup.Done = j.done.Load()
		v.Backup.Total = j.total.Load()
		return
	}
	v.Move.Done = j.done.Load()
	v.Move.Total = j.total.Load()
}
