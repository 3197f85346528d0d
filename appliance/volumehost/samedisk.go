package volumehost

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"

	"skep/exec/room"
	"skep/store/backupspec"
)

// isOnDiskOf reports whether a backup target is on the same disk as dir, as the mount point of a share is while the
// share is not mounted, or another partition. Such a backup undoes a mistake, but is lost together with the disk.
func isOnDiskOf(target backupspec.Target, dir string) bool {
	if target.Kind != backupspec.Folder {
		return false
	}
	disks := disksUnder(blockDeviceOf(dir))
	return isSameFileSystem(dir, target.Path) || len(disks) > 0 && slices.Equal(disks, disksUnder(blockDeviceOf(target.Path)))
}

// blockDeviceOf returns the directory in sysfs of the device that has a path. It does not exist for a share.
func blockDeviceOf(path string) string {
	var file, source unix.Stat_t
	_ = unix.Stat(path, &file) // then it has no device
	device := file.Dev
	if unix.Major(device) == 0 { // btrfs makes up a number, but its mount names the device
		mounts, _ := mountinfo.GetMounts(mountinfo.FSTypeFilter("btrfs"))
		for _, m := range mounts {
			if isSameFileSystem(m.Mountpoint, path) && unix.Stat(m.Source, &source) == nil {
				device = source.Rdev
			}
		}
	}
	return fmt.Sprintf("/sys/dev/block/%d:%d", unix.Major(device), unix.Minor(device))
}

func isSameFileSystem(a, b string) bool {
	ofA, errA := room.Measure(a)
	ofB, errB := room.Measure(b)
	return errA == nil && errB == nil && ofA.SameDisk(ofB)
}

// disksUnder returns the whole disks that a device in sysfs is made of, sorted: that of a partition, or those below
// LVM, dm-crypt or RAID.
func disksUnder(device string) (disks []string) {
	device, err := filepath.EvalSymlinks(device)
	if err != nil {
		return nil
	}
	if _, err = os.Stat(filepath.Join(device, "partition")); err == nil {
		return disksUnder(filepath.Dir(device))
	}
	lower, _ := filepath.Glob(filepath.Join(device, "slaves", "*")) // the pattern is valid
	if len(lower) == 0 {
		return []string{filepath.Base(device)}
	}
	for _, part := range lower {
		disks = append(disks, disksUnder(part)...)
	}
	slices.Sort(disks)
	return slices.Compact(disks)
}
