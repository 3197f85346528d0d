// Package fstree reads and changes a directory tree that it does not trust. Every call is relative to
// an open directory and takes one name at a time, so none follows a symbolic link or enters a mount.
package fstree

import (
	"cmp"
	"errors"
	"strings"

	"golang.org/x/sys/unix"
)

// MaxPath is the length of the longest path in a tree. It also bounds the open directories.
const MaxPath = 8192

// Time is a time of a file. Nanoseconds alone would not hold all that file systems can store.
type Time struct{ Sec, Nsec int64 }

// Stamp changes whenever a file does, with the exceptions that Node.Settled describes.
type Stamp struct {
	Inode uint64
	Ctime Time
}

// Xattr is an extended attribute.
type Xattr struct{ Name, Value string }

// Entry describes a file of any type.
type Entry struct {
	// Path is relative to the root, whose own path is empty.
	Path           string
	Mode, UID, GID uint32
	// Size is that of a regular file, and Used the same without holes.
	Size, Used   int64
	Device       uint64
	Atime, Mtime Time
	Stamp        Stamp
	// Shared says that the file has several names. Link is the first of them, in the entries of the others.
	Shared bool
	Link   string
	// Target and Xattrs are set only by Node.Describe.
	Target string
	Xattrs []Xattr
	// Mount says that something is mounted here.
	Mount bool
	// Filesystem is the device that the file is on, and Names the number of its names. Neither is sent to a copy.
	Filesystem uint64
	Names      uint32
}

// Type returns the bits of the mode that tell the type.
func (e *Entry) Type() uint32 { return e.Mode & unix.S_IFMT }

// IsDir reports whether e is a directory.
func (e *Entry) IsDir() bool { return e.Type() == unix.S_IFDIR }

// IsRegular reports whether e is a regular file.
func (e *Entry) IsRegular() bool { return e.Type() == unix.S_IFREG }

// stat describes a name in a directory, or fd itself if the name is empty.
func stat(fd int, name string, rootFilesystem uint64) (*Entry, error) {
	var st unix.Statx_t
	const flags = unix.AT_SYMLINK_NOFOLLOW | unix.AT_EMPTY_PATH | unix.AT_NO_AUTOMOUNT
	if err := unix.Statx(fd, name, flags, unix.STATX_BASIC_STATS, &st); err != nil {
		return nil, err
	}
	e := &Entry{
		Mode: uint32(st.Mode), UID: st.Uid, GID: st.Gid,
		Device: unix.Mkdev(st.Rdev_major, st.Rdev_minor),
		Atime:  timeOf(st.Atime), Mtime: timeOf(st.Mtime),
		Stamp:      Stamp{st.Ino, timeOf(st.Ctime)},
		Filesystem: unix.Mkdev(st.Dev_major, st.Dev_minor), Names: st.Nlink,
	}
	e.Shared = st.Nlink > 1 && !e.IsDir()
	if e.IsRegular() {
		e.Size, e.Used = int64(st.Size), int64(min(st.Size, st.Blocks*512))
	}
	e.Mount = st.Attributes&unix.STATX_ATTR_MOUNT_ROOT != 0
	if st.Attributes_mask&unix.STATX_ATTR_MOUNT_ROOT == 0 { // Before Linux 5.8.
		e.Mount = e.IsDir() && e.Filesystem != rootFilesystem
	}
	return e, nil
}

func timeOf(t unix.StatxTimestamp) Time { return Time{t.Sec, int64(t.Nsec)} }

// Vanished reports whether an error means that a path no longer leads to what it did.
func Vanished(err error) bool {
	return errors.Is(err, unix.ENOENT) || errors.Is(err, unix.ENOTDIR) || errors.Is(err, unix.ELOOP)
}

// Compare orders paths as a Walker returns them: a directory, all that is in it, its next sibling.
func Compare(a, b string) int {
	for i := range min(len(a), len(b)) {
		switch {
		case a[i] == b[i]:
		case a[i] == '/':
			return -1
		case b[i] == '/':
			return 1
		default:
			return cmp.Compare(a[i], b[i])
		}
	}
	return cmp.Compare(len(a), len(b))
}

// Split returns the path of the directory and the last name.
func Split(path string) (dir, name string) {
	i := strings.LastIndexByte(path, '/')
	return path[:max(i, 0)], path[i+1:]
}

// Within reports whether path is dir or lies below it.
func Within(path, dir string) bool {
	return dir == "" || strings.HasPrefix(path, dir) && (len(path) == len(dir) || path[len(dir)] == '/')
}

// ValidPath reports whether a path is the root's, or consists of ordinary names.
func ValidPath(path string) bool {
	if path == "" {
		return true
	}
	for name := range strings.SplitSeq(path, "/") {
		if name == "" || name == "." || name == ".." || len(name) > unix.NAME_MAX {
			return false
		}
	}
	return len(path) <= MaxPath && !strings.Contains(path, "\x00")
}

func join(dir, name string) string {
	if dir == "" {
		return name
	}
	return dir + "/" + name
}
