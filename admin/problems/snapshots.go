package problems

import (
	"fmt"
	"time"
)

// Snapshots is what the node with a volume's data has learnt from the snapshots that it takes for copies and backups.
// It freezes the task for each, and gives a snapshot up if that lasts longer than MaxPause.
type Snapshots struct {
	Volume string
	// Freeze is 0 unless the last freezes came near MaxPause. Cause says why they did, and Cure what helps.
	Freeze, MaxPause time.Duration
	Cause, Cure      string
}

func snapshots(f Facts) (all []Problem) {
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
			WithDetails("the node has compared the files since, so make a new backup", "the cause is a fault of the disk, the memory or the kernel").
			WithHint("skep volume backup "+quoted(volume)))
	}
	return all
}
