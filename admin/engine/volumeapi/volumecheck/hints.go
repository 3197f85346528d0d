package volumecheck

import (
	"fmt"
	"slices"
	"time"

	"github.com/docker/go-units"
	"github.com/dustin/go-humanize/english"

	"skep/admin/api"
	"skep/admin/problems"
)

// A swarm volume has its data on one node, its home. When that data is unavailable, the user needs to know
// which other data exists, and which command brings the service back. This file adds that advice to the volume's
// problem. The usual command is "skep volume promote", which replaces the data with a standby copy or a backup.

// restartGrace is how long a home in maintenance may be down before its volumes are problems.
const restartGrace = 5 * time.Minute

// restarts reports whether a volume's home is in maintenance, and is still expected back.
func restarts(f problems.Facts, v *api.Volume) bool {
	since, known := f.StateSince[v.HomeID]
	return v.Restarting && (!known || f.Now.Sub(since) < restartGrace)
}

// offerOtherData adds to p the volume's newest copy and last backup, and a hint that recovers from the better of
// them.
func offerOtherData(f problems.Facts, v *api.Volume, p *problems.Problem) {
	standby := v.Newest()
	backup := v.Backup.Restorable()
	if standby != nil {
		p.Details = append(p.Details, fmt.Sprintf("its newest copy is on %s, and is %s old%s", standby.Node, api.Age(f.Now, standby.Taken), copySize(standby)))
	}
	if backup != nil {
		p.Details = append(p.Details, fmt.Sprintf("its last backup is %s old%s", api.Age(f.Now, backup.Taken), sized(backup.Files, backup.Size)))
	}
	// A backup may be a database dump. Without a command that loads it (the option restore), a promotion would give
	// the service the dump's file instead of its data.
	backupUsable := backup != nil && (!backup.Dump || v.Options["restore"] != "")
	// A promotion prefers a flawless backup that is newer than the copy, unless it is a dump and the tasks mount
	// other volumes too.
	backupWins := backupUsable && standby != nil && backup.Flaw == "" && backup.Taken.After(standby.Taken) && (!backup.Dump || len(v.Group) == 0)
	switch {
	case backupUsable && standby == nil && backup.Flaw != "":
		// The record knows only the last backup, and the command prefers one without a flaw.
		p.Hint = fmt.Sprintf("skep volume promote %s  # that backup is marked as %s, so this looks for an older one, shows its age, and asks for confirmation", v.Name, backup.Flaw)
	case backupWins, backupUsable && standby == nil:
		p.Hint = fmt.Sprintf("skep volume promote %s  # uses that backup%s, and asks for confirmation because later writes are lost", v.Name, sized(backup.Files, backup.Size))
	case standby != nil && standby.Final:
		p.Hint = fmt.Sprintf("skep volume promote %s  # uses that copy%s, which has every write", v.Name, copySize(standby))
	case standby != nil:
		p.Hint = fmt.Sprintf("skep volume promote %s  # uses that copy%s, and asks for confirmation because later writes are lost", v.Name, copySize(standby))
	case backup != nil:
		p.Hint = restoreHint(v)
	default:
		offerNothing(f, v, p)
	}
	if backupWins {
		p.Details = append(p.Details, fmt.Sprintf("to use the older copy instead: skep volume promote %s --node %s", v.Name, api.ShellWord(standby.Node)))
	}
}

// offerNothing is offerOtherData for a volume of which the swarm knows no copy and no backup.
func offerNothing(f problems.Facts, v *api.Volume, p *problems.Problem) {
	// The home is up and still cannot provide the data, or it has left the swarm, so its return would not help.
	waitingIsInVain := v.HomeUp || departed(f, v.HomeID)
	switch {
	case waitingIsInVain:
		// A node may have data that the record does not list, such as a former home.
		p.Details = append(p.Details, "the swarm knows of no backup, and of no standby copy on a node that is up; 'skep volume ls --all' shows all data")
		if v.Backup != nil {
			p.Details = append(p.Details, "its backup target may still have backups: skep volume backups "+v.Name)
		}
		p.Hint = promoteHint(v)
	case v.Backup != nil:
		p.Hint = fmt.Sprintf("skep volume backups %s  # then restore one with 'skep volume restore'", v.Name)
	default:
		p.Details = append(p.Details, "it has no backups, and no copy on a node that is up")
		p.Hint = "skep node inspect --pretty " + api.ShellWord(v.Home)
	}
	if other := savedCompanion(f, v); other != "" {
		p.Hint = fmt.Sprintf("skep volume promote %s  # restarts the tasks with the data of that other volume, which they also mount, and asks for confirmation before this volume starts empty", other)
	}
	had := ""
	if v.Files > 0 { // a measurement without files may be from before the first write
		had = sized(v.Files, v.Size)
	}
	p.Details = append(p.Details, fmt.Sprintf("to continue without its data%s: skep volume promote %s --empty", had, v.Name))
}

// savedCompanion returns the name of a volume that tasks mount together with v, and that is lost too but has a copy
// or a backup. It returns "" if there is none.
func savedCompanion(f problems.Facts, v *api.Volume) string {
	for _, o := range f.Volumes {
		lost := o.HomeID == v.HomeID && (!o.HomeUp || o.Error != "") && o.Move == nil
		if lost && slices.Contains(v.Group, o.Name) && (o.Newest() != nil || o.Backup.Restorable() != nil) {
			return o.Name
		}
	}
	return ""
}

func copySize(c *api.VolumeCopy) string {
	if !c.Measured {
		return ""
	}
	return sized(c.Files, c.Size)
}

func sized(files, bytes int64) string {
	return fmt.Sprintf(" (%s, %s)", english.Plural(int(files), "file", ""), units.HumanSizeWithPrecision(float64(bytes), 3))
}
