package upgrade

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"skep/admin/osimage/gpt"
)

// ForgetData removes the data partition from the table of a disk, which is named as in
// /sys/block. The partition may be damaged. It can be used until the machine restarts; the
// next start creates an empty one.
func ForgetData(name string) error {
	if name == "" {
		return refuse("nothing to reset: this machine runs from memory, and loses all its data when it reboots")
	}
	disk := filepath.Join("/sys/block", name)
	size, sector, err := gpt.Geometry(disk)
	if err != nil {
		return err
	}
	f, err := os.OpenFile("/dev/"+filepath.Base(disk), os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }()
	if err := dropPartition(f, size, sector, dataName); err != nil {
		return fmt.Errorf("disk %s: %w", filepath.Base(disk), err)
	}
	return f.Sync()
}

// dropPartition removes a partition from a disk's table.
func dropPartition(disk interface {
	ReadAt(p []byte, off int64) (int, error)
	WriteAt(p []byte, off int64) (int, error)
}, size int64, sector int, name string,
) error {
	t, err := gpt.Read(disk, size, sector)
	if err != nil {
		return err
	}
	if t.Find(name) == nil {
		return fmt.Errorf("no partition %s", name)
	}
	// Without this mark, the next start would find the old file system, and take the partition for one whose
	// entry was deleted by mistake.
	if config := t.Find(configName); config != nil {
		config.Attributes |= gpt.Fresh
	}
	t.Partitions = slices.DeleteFunc(t.Partitions, func(p gpt.Partition) bool { return p.Name == name })
	return t.Write(disk)
}
