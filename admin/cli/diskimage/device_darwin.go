package diskimage

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"golang.org/x/sys/unix"
)

// Requests of <sys/disk.h>.
const (
	getBlockSize  = 0x40046418
	getBlockCount = 0x40086419
)

// diskPath matches a disk, or with its second group a partition.
var diskPath = regexp.MustCompile(`^/dev/r?(disk[0-9]+)((?:s[0-9]+)*)$`)

// OpenDevice opens a whole disk that is not in use.
func OpenDevice(path string) (*Device, error) {
	m := diskPath.FindStringSubmatch(path)
	switch {
	case m == nil:
		return nil, fmt.Errorf("%s is not a disk; specify /dev/diskN, as shown by 'diskutil list'", path)
	case m[2] != "":
		return nil, fmt.Errorf("%s is a partition; specify the whole disk, /dev/%s", path, m[1])
	}
	disk := "/dev/" + m[1]
	if err := checkUnmounted(disk); err != nil {
		return nil, err
	}
	// The kernel refuses a disk whose partition is open for writing, as that of an
	// APFS container is. The lock keeps the system from mounting what is written.
	f, err := os.OpenFile(disk, os.O_RDWR|unix.O_EXLOCK|unix.O_NONBLOCK, 0)
	if errors.Is(err, unix.EBUSY) || errors.Is(err, unix.EWOULDBLOCK) {
		return nil, fmt.Errorf("%s is in use; unmount it first: diskutil unmountDisk %s", path, disk)
	}
	if err != nil {
		return nil, err
	}
	size, sizeErr := unix.IoctlGetInt(int(f.Fd()), getBlockSize)
	count, countErr := unix.IoctlGetInt(int(f.Fd()), getBlockCount)
	if err = errors.Join(sizeErr, countErr); err != nil {
		return nil, errors.Join(fmt.Errorf("read the size of %s: %w", path, err), f.Close())
	}
	d := &Device{File: f, Size: int64(size) * int64(count), sector: size}
	d.Partitions, _ = filepath.Glob(disk + "s*")
	return d, nil
}

// checkUnmounted fails if a disk or one of its partitions is mounted.
func checkUnmounted(disk string) error {
	n, err := unix.Getfsstat(nil, unix.MNT_NOWAIT)
	all := make([]unix.Statfs_t, max(n, 0))
	if err == nil {
		n, err = unix.Getfsstat(all, unix.MNT_NOWAIT)
	}
	if err != nil {
		return fmt.Errorf("list mounts: %w", err)
	}
	for _, m := range all[:min(n, len(all))] {
		if from := unix.ByteSliceToString(m.Mntfromname[:]); from == disk || strings.HasPrefix(from, disk+"s") {
			return fmt.Errorf("%s is in use: %s is mounted at %s; unmount it first: diskutil unmountDisk %s",
				disk, from, unix.ByteSliceToString(m.Mntonname[:]), disk)
		}
	}
	return nil
}

// allowHoles does nothing: APFS leaves holes by itself.
func allowHoles(*os.File) {}
