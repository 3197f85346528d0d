package problems

import (
	"fmt"
	"slices"
	"time"

	"skep/admin/api"
)

// Loss is a snapshot of a volume from before all of its files were deleted. A standby copy follows every deletion,
// so it would not protect against a mistaken rm. The node with the copy therefore keeps the earlier state, until a
// user promotes or discards it.
type Loss struct {
	Volume string
	// Local is the name of the local volume that has the snapshot. It is empty while the disk lacks the room for one.
	Local string
	// Key identifies the snapshot's directory on this node.
	Key string
	// Taken is the time of the snapshot.
	Taken time.Time
	// ID returns the ID by which users name the snapshot in commands, given the ID of its node.
	ID func(node string) string
}

// losses returns one problem for each volume of which this node keeps such snapshots. The problem is about the
// latest, and lists the older ones in its details.
func losses(f Facts) (all []Problem) {
	var named []string // named[i] is the volume of all[i]
	for _, loss := range slices.Backward(f.Machine.Losses) {
		id := loss.ID(f.Info.NodeID)
		discard := fmt.Sprintf("skep volume discard %s %s", quoted(loss.Volume), id)
		if i := slices.Index(named, loss.Volume); i >= 0 {
			all[i] = all[i].WithDetails(fmt.Sprintf("the snapshot from before an earlier loss of files is %s old; to delete it: %s", api.Age(f.Now, loss.Taken), discard))
			continue
		}
		p := New(VolumeShrinks, loss.Volume, "since "+loss.Taken.UTC().Format(time.DateTime)+" UTC", "a snapshot of an earlier state on "+f.Machine.Name).
			WithHint(fmt.Sprintf("skep volume promote %s --data %s  # reverts to that snapshot after confirmation, and keeps the replaced data", quoted(loss.Volume), id))
		if loss.Local == "" {
			p = p.WithDetails("keeping that snapshot needs more disk space on this node: until there is enough, the standby copy cannot be promoted")
		} else {
			p = p.WithDetails("to recover individual files, mount the local volume " + loss.Local + " on that node")
		}
		named = append(named, loss.Volume)
		all = append(all, p.WithDetails("if the files were deleted on purpose: "+discard,
			fmt.Sprintf("if it is usual for this volume to lose most of its files, also: skep volume update %s -o shrink=allow", quoted(loss.Volume))))
	}
	return all
}
