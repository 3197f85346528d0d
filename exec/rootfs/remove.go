package rootfs

import (
	"errors"
	"os"
	"path"

	"golang.org/x/sys/unix"
)

// Remove removes a file, a link or an empty directory.
func (r *Root) Remove(name string) error { return r.remove(name, false) }

// remove removes a file, with all also a whole directory. A mount point is EBUSY. The kernel
// does not check that for mounts of other namespaces: it would unmount them in the container.
func (r *Root) remove(name string, all bool) error {
	name = path.Join("/", name)
	dir, err := r.openStored(path.Dir(name), unix.O_DIRECTORY)
	if err != nil {
		return err
	}
	defer dir.Close()
	return named("remove", name, removeIn(dir, path.Base(name), all))
}

func removeIn(dir *os.File, name string, all bool) error {
	fd, err := unix.Openat2(int(dir.Fd()), name, &unix.OpenHow{
		Flags: unix.O_PATH | unix.O_NOFOLLOW | unix.O_CLOEXEC, Resolve: unix.RESOLVE_BENEATH | unix.RESOLVE_NO_XDEV,
	})
	if errors.Is(err, unix.EXDEV) {
		return unix.EBUSY
	}
	if err != nil {
		return err
	}
	f := os.NewFile(uintptr(fd), name)
	defer f.Close()
	if err = unix.Unlinkat(int(dir.Fd()), name, 0); !errors.Is(err, unix.EISDIR) {
		return err
	}
	var children []string
	if all {
		children, _ = list(f) // if that fails, so does the removal
	}
	for _, child := range children {
		if err = removeIn(f, child, all); err != nil {
			return err
		}
	}
	return unix.Unlinkat(int(dir.Fd()), name, unix.AT_REMOVEDIR)
}
