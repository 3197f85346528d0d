package volumehost

import (
	"skep/exec/room"
	"skep/store/backupspec"
)

// isOnDiskOf reports whether a backup target is on the same file system as dir, as the mount point of a share is while
// the share is not mounted. Such a backup undoes a mistake, but is lost together with the disk.
func isOnDiskOf(target backupspec.Target, dir string) bool {
	if target.Kind != backupspec.Folder {
		return false
	}
	ofTarget, err := room.Measure(target.Path)
	if err != nil {
		return false
	}
	ofDir, err := room.Measure(dir)
	return err == nil && ofDir.SameDisk(ofTarget)
}
