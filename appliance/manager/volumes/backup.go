package volumes

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"

	"skep/appliance/wire/volumerpc"
	"skep/store"
	"skep/store/object"
	rules "skep/store/volumes"
)

const (
	// backupAgain is the pause after a backup that failed, and after damage was found.
	backupAgain = 15 * time.Minute
	// A snapshot that exceeds max_pause freezes the tasks for nothing, so the pause after it doubles
	// up to longestBackOff. uncountedBackOff is for a swarm whose level has no count of failures.
	longestBackOff   = 8 * time.Hour
	uncountedBackOff = 2 * time.Hour
	// A node runs few backups at a time. One that takes longer than its turn stops counting towards that
	// limit. A dump's turn is short, because it may hang in the user's command.
	dumpTurn  = 15 * time.Second
	filesTurn = 30 * time.Minute
)

// backupPlanner is the part of a round that decides when backups are made and verified.
type backupPlanner struct {
	*evidence
	*clock
}

// noteBackups notes since when a volume's backups are due.
func (bp *backupPlanner) noteBackups(v *object.Volume) {
	needsStart := v.Backup.Since == 0 || inFuture(v.Backup.Since, bp.now)
	if v.Target != "" && needsStart {
		v.Backup.Since = bp.now.UnixNano()
	}
}

// inFuture reports whether an instant was taken from a clock that has been set right since. Waiting
// for it could stop the backups for years.
func inFuture(instant int64, now time.Time) bool { return instant > now.Add(time.Hour).UnixNano() }

// onBackups reports whether a step is a backup or a verification. Those change no directory.
func (s step) onBackups() bool { return s.action == backup || s.action == verify }

// backupSteps returns the backup and the verification that are due.
func (bp *backupPlanner) backupSteps(v *object.Volume) (steps []step) {
	if !bp.inService(v) {
		return nil
	}
	due := bp.backupDue(v)
	if due && !slices.ContainsFunc(bp.usage.BackupSet(v), bp.isBeingChecked) {
		steps = append(steps, bp.backupStep(v))
	}
	// A verification that no user has asked for waits while a backup is due. That backup replaces the
	// newest one, and may remove it.
	if bp.verifyAsked(v) || (!due && bp.verifyDue(v)) {
		steps = append(steps, step{action: verify, ref: refOf(v), node: v.Home, terms: termsOf(v, verify)})
	}
	return steps
}

func (bp *backupPlanner) inService(v *object.Volume) bool {
	return bp.confirmed(v) && !rules.Halted(v) && !restoresOnHome(v)
}

// isBeingChecked reports whether a volume is out of service only until its home's next inventory, as after each step of
// a move. Its set waits for that, because a backup without it would have no counterpart.
func (bp *backupPlanner) isBeingChecked(stored *object.Volume) bool {
	v := bp.byID[stored.ID]
	return bp.healthy(v) && (!bp.surveyed(v) || !bp.confirmed(v))
}

// backupStep returns the step that backs up v with the rest of its backup set. If several of them are due, each has such
// a step, and admitsBackup lets only the first run.
func (bp *backupPlanner) backupStep(v *object.Volume) step {
	s := step{action: backup, ref: refOf(v), node: v.Home, terms: termsOf(v, backup)}
	var with []string
	for _, m := range bp.usage.BackupSet(v)[1:] {
		if m = bp.byID[m.ID]; m.Home == v.Home && bp.surveyed(m) && bp.inService(m) {
			with = append(with, m.ID)
			s.terms += termsOf(m, backup)
		}
	}
	s.with = strings.Join(with, " ")
	return s
}

// termsOf returns the settings of a backup or a verification as one string. If it changes, the running
// step is interrupted and begins anew. So a user who corrects a command that hangs does not have to wait
// for its time limit.
func termsOf(v *object.Volume, a action) string {
	o := v.Options
	if a == backup {
		return fmt.Sprintf("%q", []string{v.Target, o["dump"], o["timeout"]})
	}
	asked := v.Backup.VerifyAsked != v.Backup.VerifyAnswered
	return fmt.Sprintf("%q %t", []string{v.Target, o["restore"], o["verify"], o["timeout"], o["verify_every"], o["verify_rate"]}, asked)
}

// backupObsolete reports whether a backup or a verification is to be interrupted.
func backupObsolete(batch []*object.Volume, s step) bool {
	var terms strings.Builder
	for _, v := range batch {
		if v == nil || rules.Halted(v) {
			return true
		}
		terms.WriteString(termsOf(v, s.action))
	}
	givesWay := s.action == verify && batch[0].Move != nil
	return givesWay || s.terms != terms.String()
}

// backupDue reports whether a backup is asked for, is due, or is to be tried again. Due times that
// were missed become one.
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
	case lastIsNoGood && bp.elapsed(b.Tried, backupAgain):
		return true
	case newDamage && bp.elapsed(b.DamageFound, backupAgain):
		return true // the backup mends it
	}
	return bp.reached(o.Schedule.Next(time.Unix(0, max(b.Since, b.Tried))))
}

func backOff(failures int) time.Duration {
	if failures <= 0 {
		return uncountedBackOff
	}
	return min(backupAgain<<min(failures-1, 8), longestBackOff)
}

// admitsBackup is admits for a backup or a verification. They run beside the volume's other steps.
func (k *keeper) admitsBackup(r *round, s step) bool {
	ahead := 0
	for o, j := range k.jobs {
		if o.node != s.node || o.action != s.action {
			continue
		}
		if slices.ContainsFunc(o.ids(), func(id string) bool { return slices.Contains(s.ids(), id) }) {
			return false
		}
		// A backup that has used up its turn no longer counts.
		if s.action == verify || !r.reached(j.began.Add(turnOf(j.v))) {
			ahead++
		}
	}
	if s.action == verify {
		// One at a time, so that verify_rate also limits the node. One that a user waits for is not delayed.
		return ahead == 0 || r.backups.verifyAsked(r.byID[s.ref.ID])
	}
	return ahead < perNode
}

func turnOf(v *object.Volume) time.Duration {
	if rules.OptionsOf(v).Dump != "" {
		return dumpTurn
	}
	return filesTurn
}

func noChange(*object.Volume, time.Time) {}

// lookAtTarget compares the backups that the target has with those that a status names. Damage is no
// error: a backup mends it.
func (j *job) lookAtTarget(ctx context.Context, repo volumerpc.Repository, known object.BackupStatus) (effect, error) {
	list, err := j.nodes.Backups(ctx, j.node, repo)
	switch {
	case isDamage(err):
		return noChange, nil
	case err != nil:
		return noChange, err
	}
	return func(v *object.Volume, now time.Time) { rules.NoteHistory(v, known, list, now) }, nil
}

// isDamage reports whether an error says that the repository is damaged. Nodes of an earlier version
// say so only in its text.
func isDamage(err error) bool {
	return errdefs.IsDataLoss(err) || strings.Contains(text(err), "the repository is damaged")
}

func noteDamage(b *object.BackupStatus, err error, now time.Time) {
	if !isDamage(err) {
		return
	}
	if b.Damage == "" {
		b.DamageFound = now.UnixNano()
	}
	b.Damage = text(err)
}

func repository(s *store.Snapshot, target, volume string) (volumerpc.Repository, error) {
	for secret := range s.Secrets.By(store.ByName, target) {
		return volumerpc.Repository{Target: secret.Spec.Data, Volume: volume}, nil
	}
	return volumerpc.Repository{}, fmt.Errorf("there is no secret %s that describes the backup target", target)
}

// noteProgress writes the bytes of a move or a backup into the record.
func (j *job) noteProgress(v *object.Volume, _ time.Time) {
	if j.action == backup {
		v.Backup.Done = j.done.Load()
		v.Backup.Total = j.total.Load()
		return
	}
	v.Move.Done = j.done.Load()
	v.Move.Total = j.total.Load()
}
