package reexec

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"time"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"
)

// Volume is a volume to mount. It is mounted at its directory on the node, but only in the mount
// namespace of this container.
type Volume struct {
	Name, Dir    string
	Device, Type string
	Flags        uintptr
	Data         string
	// Text describes the volume in errors.
	Text string
	// Users are processes of containers that may have the volume mounted, if a second mount
	// would be another file system.
	Users []int
}

// mountTimeout is how long a server may take to answer. It is shorter than the time limit of the
// whole start, so that the error names the volume.
const mountTimeout = 90 * time.Second

// NoVolume begins the error of a creator that could not mount a volume.
const NoVolume = "mount volume "

var errNoAnswer = errors.New("no response for " + mountTimeout.String())

func (v *Volume) mount(mountNew func(*Volume) error) error {
	for _, pid := range v.Users {
		tree, err := v.copyFrom(pid)
		if err != nil {
			return fmt.Errorf("share the volume's existing mount in process %d: %w", pid, err)
		}
		if tree == nil {
			continue
		}
		defer tree.Close()
		if err := unix.MoveMount(int(tree.Fd()), "", unix.AT_FDCWD, v.Dir, unix.MOVE_MOUNT_F_EMPTY_PATH); err != nil {
			return err
		}
		// The other container may have it read-only.
		return unix.Mount("", v.Dir, "", unix.MS_REMOUNT|unix.MS_BIND|v.Flags, "")
	}
	return mountNew(v)
}

// mountInTime is mountNew with a time limit.
func (v *Volume) mountInTime() error {
	done := make(chan error, 1)
	// The call cannot be cancelled; it ends with the process.
	go func() { done <- v.mountNew() }()
	select {
	case err := <-done:
		return err
	case <-time.After(mountTimeout):
		return errNoAnswer
	}
}

func (v *Volume) mountNew() error {
	if err := unix.Mount(v.Device, v.Dir, v.Type, v.Flags, v.Data); err != nil {
		if errors.Is(err, unix.ENODEV) {
			return fmt.Errorf("the kernel does not support the file system %q: %w", v.Type, err)
		}
		return err
	}
	// The first call makes a bind mount with the flags of its source.
	const bind = unix.MS_BIND | unix.MS_REC
	if v.Flags&unix.MS_BIND == 0 || v.Flags&^bind == 0 {
		return nil
	}
	return unix.Mount("", v.Dir, "", unix.MS_REMOUNT|v.Flags&^unix.MS_REC, "")
}

// copyFrom copies the volume's mount from the mount namespace of a container. It returns nil if
// the container does not have the volume mounted or has ended.
func (v *Volume) copyFrom(pid int) (*os.File, error) {
	id, point, err := findMount(pid, v.Device)
	if err != nil || point == "" {
		return nil, err
	}
	tree, err := inMountsOf(pid, func() (*os.File, error) { return copyMount(id, point) })
	if errors.Is(err, errEnded) {
		return nil, nil //nolint:nilnil // it has ended
	}
	return tree, err
}

func copyMount(id uint64, point string) (*os.File, error) {
	at, err := unix.OpenTree(unix.AT_FDCWD, point, unix.OPEN_TREE_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", point, err)
	}
	defer unix.Close(at)
	var st unix.Statx_t
	if err = unix.Statx(at, "", unix.AT_EMPTY_PATH, unix.STATX_MNT_ID, &st); err != nil {
		return nil, fmt.Errorf("stat %s: %w", point, err)
	}
	if st.Mask&unix.STATX_MNT_ID != 0 && st.Mnt_id != id {
		return nil, fmt.Errorf("the volume is hidden by another mount at %s", point)
	}
	tree, err := unix.OpenTree(at, "", unix.OPEN_TREE_CLOEXEC|unix.OPEN_TREE_CLONE|unix.AT_EMPTY_PATH)
	if err != nil {
		return nil, fmt.Errorf("copy mount %s: %w", point, err)
	}
	return os.NewFile(uintptr(tree), point), nil
}

// findMount finds a device among the mounts of a process.
func findMount(pid int, device string) (id uint64, point string, err error) {
	f, err := os.Open("/proc/" + strconv.Itoa(pid) + "/mountinfo")
	if errors.Is(err, os.ErrNotExist) {
		return 0, "", nil
	}
	if err != nil {
		return 0, "", err
	}
	defer f.Close()
	mounts, err := mountinfo.GetMountsFromReader(f, func(m *mountinfo.Info) (skip, stop bool) {
		found := m.Source == device
		return !found, found
	})
	if err != nil || len(mounts) == 0 {
		return 0, "", err // a process that has just ended has no mounts
	}
	return uint64(mounts[0].ID), mounts[0].Mountpoint, nil
}
