// Package rootfs reads, writes and compares the files of containers, images and build contexts.
//
// These files are untrusted, and a container may change them at any moment. So:
//
//   - A [Root] is an open directory. The kernel resolves every path as a process in that root
//     would (RESOLVE_IN_ROOT), and follows no magic link of /proc.
//   - A file is opened with O_PATH and examined first. Only regular files and directories are
//     then opened for their content, by the same descriptor.
//   - The kernel's own file systems, such as /proc and /sys, are neither read nor written: the
//     node has more privileges there than the container.
//
// Mounts are made in a namespace of their own, and last until the Root is closed.
package rootfs

import (
	"errors"
	"io/fs"
	"os"
	"slices"
	"strconv"

	"github.com/containerd/errdefs"
	securejoin "github.com/cyphar/filepath-securejoin"
	"golang.org/x/sys/unix"

	"skep/store/errkind"
)

// Root is a tree of files that no path leads out of.
type Root struct{ dir *os.File }

// Open returns a directory of the node as a root.
func Open(dir string) (*Root, error) {
	f, err := os.OpenFile(dir, unix.O_PATH|unix.O_DIRECTORY, 0)
	if err != nil {
		return nil, err
	}
	return &Root{f}, nil
}

// Close releases the root and its mounts.
func (r *Root) Close() error { return r.dir.Close() }

// lookupTries bounds the repeats of a lookup. One with ".." fails with EAGAIN if anything on
// the machine is renamed or mounted meanwhile.
const lookupTries = 128

// open returns an O_PATH descriptor.
func (r *Root) open(name string, flags uint64) (*os.File, error) {
	how := unix.OpenHow{Flags: flags | unix.O_PATH | unix.O_CLOEXEC, Resolve: unix.RESOLVE_IN_ROOT | unix.RESOLVE_NO_MAGICLINKS}
	for try := 0; ; try++ {
		fd, err := unix.Openat2(int(r.dir.Fd()), name, &how)
		if err == nil {
			return os.NewFile(uintptr(fd), name), nil
		}
		if try == lookupTries || !errors.Is(err, unix.EAGAIN) && !errors.Is(err, unix.EINTR) {
			return nil, &fs.PathError{Op: "open", Path: name, Err: err}
		}
	}
}

// openStored is open, but refuses the kernel's file systems.
func (r *Root) openStored(name string, flags uint64) (*os.File, error) {
	f, err := r.open(name, flags)
	if err == nil && ofKernel(f) {
		_ = f.Close()
		return nil, invalid("%s is in a kernel file system such as /proc or /sys, which cannot be copied; use 'docker exec'", name)
	}
	return f, err
}

// Stat describes a file, after links.
func (r *Root) Stat(name string) (fs.FileInfo, error) { return r.stat(name, 0) }

// Lstat describes a file or link.
func (r *Root) Lstat(name string) (fs.FileInfo, error) { return r.stat(name, unix.O_NOFOLLOW) }

func (r *Root) stat(name string, flags uint64) (fs.FileInfo, error) {
	f, err := r.open(name, flags)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return f.Stat()
}

// IsDir reports whether name is a directory or a link to one.
func (r *Root) IsDir(name string) bool {
	_, err := r.stat(name, unix.O_DIRECTORY)
	return err == nil
}

// Readlink returns the target of a link.
func (r *Root) Readlink(name string) (string, error) {
	f, err := r.open(name, unix.O_NOFOLLOW)
	if err != nil {
		return "", err
	}
	defer f.Close()
	return readlink(f)
}

// Resolve returns the absolute path without links that name leads to. It need not exist.
func (r *Root) Resolve(name string) (string, error) { return securejoin.SecureJoinVFS("/", name, r) }

// List returns the names in a directory, in order.
func (r *Root) List(dir string) ([]string, error) {
	f, err := r.openStored(dir, unix.O_DIRECTORY)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return list(f)
}

// WithDir calls use with a path of the node that leads to a directory.
func (r *Root) WithDir(dir string, use func(path string) error) error {
	f, err := r.openStored(dir, unix.O_DIRECTORY)
	if err != nil {
		return err
	}
	defer f.Close()
	return use(fdPath(f) + "/.")
}

// File opens a regular file for reading.
func (r *Root) File(name string) (*os.File, error) {
	f, err := r.openStored(name, 0)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return reopen(f, os.O_RDONLY)
}

// reopen opens the content of a regular file.
func reopen(f *os.File, flags int) (*os.File, error) {
	if fi, err := f.Stat(); err != nil || !fi.Mode().IsRegular() || ofKernel(f) {
		return nil, invalid("%s is not a regular file", f.Name())
	}
	// os.OpenFile would try to add the file to the network poller, which takes five more system calls.
	for {
		fd, err := unix.Open(fdPath(f), flags|unix.O_CLOEXEC, 0)
		if err == nil {
			return os.NewFile(uintptr(fd), f.Name()), nil
		}
		if !errors.Is(err, unix.EINTR) {
			return nil, named("open", f.Name(), err)
		}
	}
}

func list(dir *os.File) ([]string, error) {
	f, err := os.OpenFile(fdPath(dir), unix.O_DIRECTORY, 0)
	if err != nil {
		return nil, named("list", dir.Name(), err)
	}
	defer f.Close()
	names, err := f.Readdirnames(0)
	slices.Sort(names)
	return names, named("list", dir.Name(), err)
}

func readlink(f *os.File) (string, error) {
	buf := make([]byte, unix.PathMax)
	n, err := unix.Readlinkat(int(f.Fd()), "", buf)
	return string(buf[:max(n, 0)]), named("read link", f.Name(), err)
}

// ofKernel reports whether a file is an interface of the kernel.
func ofKernel(f *os.File) bool {
	var st unix.Statfs_t
	return unix.Fstatfs(int(f.Fd()), &st) == nil && slices.Contains([]int64{
		unix.PROC_SUPER_MAGIC, unix.SYSFS_MAGIC, unix.CGROUP_SUPER_MAGIC, unix.CGROUP2_SUPER_MAGIC,
		unix.DEVPTS_SUPER_MAGIC, unix.DEBUGFS_MAGIC, unix.TRACEFS_MAGIC, unix.SECURITYFS_MAGIC, unix.NSFS_MAGIC,
	}, st.Type)
}

// fdPath returns a path for system calls that take no O_PATH descriptor.
func fdPath(f *os.File) string { return "/proc/self/fd/" + strconv.Itoa(int(f.Fd())) }

// named gives an error of the kernel the path that the user knows.
func named(op, name string, err error) error {
	if errno, ok := errors.AsType[unix.Errno](err); ok {
		return &fs.PathError{Op: op, Path: name, Err: errno}
	}
	return err
}

func invalid(format string, args ...any) error {
	return errkind.Errorf(errdefs.ErrInvalidArgument, format, args...)
}
