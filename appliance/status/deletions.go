package status

import (
	"slices"
	"strings"
	"time"

	"skep/admin/api"
	"skep/admin/problems"
	"skep/exec/room"
)

// DiskOf returns the index of the disk that has dir, or -1. It goes by the paths, because a disk may hang.
func DiskOf(disks []problems.Disk, dir string) int {
	found := slices.IndexFunc(disks, func(d problems.Disk) bool { return d.Main })
	longest := 0
	for i, d := range disks {
		if d.Size > 0 && len(d.Path) > longest && strings.HasPrefix(dir+"/", d.Path+"/") {
			found, longest = i, len(d.Path)
		}
	}
	return found
}

// WithDeletions returns the disks with what their owner has deleted, and whether that was enough.
func WithDeletions(disks []problems.Disk, owner *room.Owner, now time.Time) []problems.Disk {
	reportedAs := map[room.Kind]problems.Kind{
		room.TaskLayer: problems.TaskFilesDeleted, room.EarlierState: problems.EarlierStatesDeleted, room.LastState: problems.EarlierStatesDeleted,
	}
	for i := range disks {
		isHere := func(dir string) bool { return DiskOf(disks, dir) == i }
		disks[i].Short = slices.ContainsFunc(owner.Short(), isHere)
		for _, d := range owner.Deleted(now, isHere) {
			next := problems.Deletion{Deletion: api.Deletion{Path: disks[i].Path, What: d.Kind.String(), Count: d.Count, Last: d.Last}}
			if hasOwner := d.Kind == room.TaskLayer || d.Kind >= room.Base; hasOwner { // the others are named by digests and IDs
				next.Names = d.Names
			}
			next.Problem = reportedAs[d.Kind]
			disks[i].Deleted = append(disks[i].Deleted, next)
		}
	}
	return disks
}
