package problems

import (
	"fmt"

	"skep/admin/volumeview"
)

// missingTarget finds a volume whose backups have no target. It does not depend on the volume's home.
func missingTarget(v *volumeview.Volume) []Problem {
	b := v.Backup
	if b == nil || !b.Missing || v.Removing {
		return nil
	}
	return []Problem{New(BackupTargetMissing, v.Name, b.Target).WithHint(fmt.Sprintf("docker secret create %s FILE  # as an admin", quoted(b.Target)))}
}

// backups checks the backups of a volume whose home is up.
func backups(f Facts, v *volumeview.Volume) []Problem {
	b := v.Backup
	if b == nil || b.Missing {
		return nil
	}
	last := "it has no backup yet"
	if b.Last != nil {
		last = fmt.Sprintf("its last backup is %s old", volumeview.Age(f.Now, b.Last.Taken))
	}
	again := fmt.Sprintf("skep volume backup %s  # tries now", v.Name)
	switch {
	case b.Error != "":
		return []Problem{New(BackupFailed, v.Name, b.Error).WithDetails(last).WithHint(again)}
	case b.Overdue:
		return []Problem{New(BackupOverdue, v.Name, volumeview.Age(f.Now, b.Due)).WithSince(b.Due).WithDetails(last).WithHint(again)}
	case b.Emptied:
		return []Problem{New(BackupEmpty, v.Name).
			WithDetails("check that the service still has its data, and that a dump command prints it").
			WithHint("skep volume backups " + v.Name)}
	}
	return nil
}
