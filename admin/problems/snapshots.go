package problems

import (
	"fmt"
	"time"

	"github.com/docker/go-units"
)

// Snapshots is what the node with a volume's data has learnt from the snapshots that it takes for copies and backups.
// It freezes the task for each, and gives a snapshot up if that lasts longer than MaxPause.
type Snapshots struct {
	Volume string
	// Freeze is 0 unless the last freezes came near MaxPause. Cause says why they did, and Cure what helps.
	Freeze, MaxPause time.Duration
	Cause, Cure      string
}

// MirrorShortage is a volume whose changing files will not fit in the mirror that a backup needs, or soon will not.
type MirrorShortage struct {
	Volume              string
	Changing, Available int64
	// Inodes is set if those count inodes, and not bytes.
	Inodes bool
}

func snapshots(f Facts) (all []Problem) {
	for _, s := range f.Machine.MirrorShortages {
		if s.Inodes {
			all = append(all, New(BackupNeedsSpace, s.Volume).
				WithDetails(fmt.Sprintf("a backup needs a second inode for each of its %d files, but the disk has only %d available", s.Changing, s.Available),
					"enlarge the file system, delete files, or move the volume to a node with more inodes").
				WithHint(fmt.Sprintf("skep volume move %s NODE", quoted(s.Volume))))
			continue
		}
		size := func(bytes int64) string { return units.HumanSizeWithPrecision(float64(bytes), 3) }
		all = append(all, New(BackupNeedsSpace, s.Volume).
			WithDetails(fmt.Sprintf("a backup copies the files that keep changing (%s) to a local mirror, and the disk has %s available for it", size(s.Changing), size(s.Available)),
				"free disk space, or back the database up with the option 'dump', which needs no mirror").
			WithHint(fmt.Sprintf("skep volume update %s -o dump=COMMAND -o restore=COMMAND  # such as pg_dump and psql", quoted(s.Volume))))
	}
	for _, s := range f.Machine.Snapshots {
		if s.Freeze > 0 {
			all = append(all, New(VolumeFreezesLong, s.Volume, s.MaxPause, s.Cause).
				WithDetails(fmt.Sprintf("a freeze takes %s; to shorten it, %s", s.Freeze.Round(100*time.Millisecond), s.Cure)).
				WithHint(fmt.Sprintf("skep volume update %s -o max_pause=%s  # allows longer freezes", quoted(s.Volume), 3*s.MaxPause)))
		}
	}
	// A snapshot takes only the ranges that the kernel reports as written. An audit compares all files, and has found a
	// change that was not reported. Later snapshots have it, but backups from before the audit may lack it.
	for _, volume := range f.Machine.MissedWrites {
		all = append(all, New(VolumeWriteMissed, volume).
			WithDetails("the node has since compared the volume's files with their local mirror, so make a new backup", "the cause is a fault of the disk, the memory or the kernel").
			WithHint("skep volume backup "+quoted(volume)))
	}
	return all
}
