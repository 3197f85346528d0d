package volumecheck

import (
	"fmt"

	"github.com/docker/go-units"

	"skep/admin/api"
	"skep/admin/problems"
	"skep/store/object"
)

// The checks in this file report volumes whose backups fail or are late, and backups that were made but could not
// restore the data. The node with a volume's data, its home, writes the backups to a target, which a secret
// describes. A backup is "proved" once it has passed a verification.

// missingTarget reports a volume whose backup target names a secret that does not exist. Unlike the other checks, it
// applies even if the volume's home is down.
func missingTarget(v *api.Volume) []problems.Problem {
	b := v.Backup
	if b == nil || !b.Missing || v.Removing {
		return nil
	}
	return []problems.Problem{problems.New(problems.BackupTargetMissing, v.Name, b.Target).WithHint(fmt.Sprintf("skep secret create %s FILE  # as an admin", api.ShellWord(b.Target)))}
}

// backups checks the backups of a volume whose home is up.
func backups(f problems.Facts, v *api.Volume) (all []problems.Problem) {
	b := v.Backup
	if b == nil || b.Missing {
		return nil
	}
	last := describeLastBackup(f, b)
	again := fmt.Sprintf("skep volume backup %s  # starts a backup now", v.Name)
	// A backup that fails on a damaged repository records its error in both fields, and unreliableBackups reports it.
	failedByDamage := b.Error == b.Damage
	switch {
	case b.Error != "" && !failedByDamage:
		all = append(all, problems.New(problems.BackupFailed, v.Name, b.Error).WithDetails(last).WithHint(again))
	case b.Overdue:
		all = append(all, problems.New(problems.BackupOverdue, v.Name, api.Age(f.Now, b.Due)).WithSince(b.Due).WithDetails(last).WithHint(again))
	}
	return append(all, unreliableBackups(f, v)...)
}

func describeLastBackup(f problems.Facts, b *api.BackupStatus) string {
	switch {
	case b.Last == nil:
		return "it has no backup yet"
	case b.Restorable() == nil:
		return "its last backup is missing from the backup target" // it may still have older ones
	}
	return fmt.Sprintf("its last backup is %s old", api.Age(f.Now, b.Last.Taken))
}

// unreliableBackups reports backups that cannot be relied on: they have vanished from the target, are damaged, have
// shrunk, lack the service's data, or have failed a verification.
func unreliableBackups(f problems.Facts, v *api.Volume) (all []problems.Problem) {
	b := v.Backup
	proved := "none of its backups has been verified"
	if p := b.Proved; p != nil {
		proved = fmt.Sprintf("its last verified backup, %s, is %s old, and is kept", p.ShortID(), api.Age(f.Now, p.Taken))
	}
	if g := b.Gone; g != nil {
		all = append(all, problems.New(problems.BackupsGone, v.Name, b.Target, g.ID).WithSince(g.Found).
			WithDetails("the backup target was emptied or reverted, its secret points to another location, or a network share is not mounted on "+v.Home,
				"backups continue; once the missing ones are back, the next backup clears this warning",
				"if they are lost permanently, run: skep volume backup --accept-loss "+v.Name).
			WithHint("skep volume backups "+v.Name+"  # lists the backups on the target"))
	}
	if b.Damage != "" {
		all = append(all, problems.New(problems.BackupDamaged, v.Name, b.Damage).WithSince(b.DamageFound).
			WithDetails("the next backup looks for all damage, and stores the damaged data again; no backup is removed until then").
			WithHint(fmt.Sprintf("skep volume backup %s  # repairs it now", v.Name)))
	}
	if b.Emptied { // the last backup is empty, or much smaller than earlier ones
		all = append(all, emptied(v).
			WithDetails("check that the service still has its data, and that the volume's dump command, if it has one, prints that data",
				"no older backup is removed meanwhile; if the backup is correct, run: skep volume backup --accept "+v.Name,
				"until then, restoring a volume that is backed up together with this one also picks an older backup, unless this volume has the option shrink=allow").
			WithHint("skep volume backups "+v.Name))
	}
	// A backup can also lack data without having shrunk, for example if it has always been empty.
	reportedAsEmptied := b.Emptied && b.Last != nil && b.Last.Flaw == object.FlawEmpty
	// The swarm's default target also gets the volumes that an image declares and never uses.
	isUnused := v.Defaults["backup"] != "" && b.Last != nil && b.Last.Flaw == object.FlawEmpty
	if why, remedy := b.Last.Gap(); why != "" && !reportedAsEmptied && !isUnused {
		all = append(all, problems.New(problems.BackupLacksData, v.Name, why).WithDetails(remedy, api.AcceptGap(v.Name)).
			WithHint("skep volume backups --wide "+v.Name))
	}
	if why := b.Unproved(); why != "" {
		all = append(all, problems.New(problems.BackupUnproved, v.Name, b.Verified.Snapshot, why).WithDetails(proved).
			WithHint(fmt.Sprintf("skep volume verify %s  # verifies the newest backup now", v.Name)))
	}
	return all
}

// emptied returns the problem of a last backup that is empty, or much smaller than an earlier one.
func emptied(v *api.Volume) problems.Problem {
	if last := v.Backup.Last; last != nil && last.Size > 0 {
		return problems.New(problems.BackupShrunk, v.Name, units.HumanSizeWithPrecision(float64(last.Size), 3), last.Files)
	}
	return problems.New(problems.BackupEmpty, v.Name)
}
