package fstree

import (
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// Margin is how old a change must be before a stamp can be trusted. The clock of a file system
// has ticks, of up to a second, and a write sets the times before it writes.
const Margin = 2 * time.Second

// Node is an open file of any type. Only regular files are really opened, so that neither a
// device's driver nor a FIFO's writer notices.
type Node struct {
	// Entry is the file as it was when it was opened.
	*Entry

	root   *Root
	fd     int
	opened time.Time
}

// Open opens a path, a regular file for reading.
func (r *Root) Open(path string) (*Node, error) { return r.openNode(path, unix.O_RDONLY) }

// Edit opens a path, a regular file for reading and writing.
func (r *Root) Edit(path string) (*Node, error) {
	n, err := r.openNode(path, unix.O_RDWR)
	if err == nil && n.Mount {
		n.Close()
		return nil, pathError("open", path, ErrMount)
	}
	return n, err
}

func (r *Root) openNode(path string, access int) (*Node, error) {
	dir, name, err := r.parent(path)
	if err != nil {
		return nil, pathError("open", path, err)
	}
	if name == "" {
		name = "."
	}
	n := &Node{root: r, opened: time.Now()}
	if n.fd, err = unix.Openat(dir, name, unix.O_PATH|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0); err != nil {
		return nil, pathError("open", path, err)
	}
	if n.Entry, err = r.entry(n.fd, "", path); err == nil && !n.IsDir() {
		err = pathError("open", path, n.reopen(access))
	}
	if err != nil {
		n.Close()
		return nil, err
	}
	return n, nil
}

func (n *Node) reopen(access int) error {
	if n.Mount {
		return ErrMount
	}
	if !n.IsRegular() {
		return nil
	}
	fd, err := openQuietly(unix.AT_FDCWD, n.Self(), access)
	if errors.Is(err, unix.ENOENT) {
		return errors.New("/proc is not mounted") // It must not look as if the file had vanished.
	}
	if err == nil {
		n.Close()
		n.fd = fd
	}
	return err
}

// Self is a path to the open file itself, even if that is a symbolic link.
func (n *Node) Self() string { return "/proc/self/fd/" + strconv.Itoa(n.fd) }

// Close closes the file. Root.Sync reports what could not be written.
func (n *Node) Close() { _ = unix.Close(n.fd) }

// Changed reports whether the stamp has changed since the file was opened.
func (n *Node) Changed() (bool, error) {
	now, err := n.root.entry(n.fd, "", n.Path)
	return err == nil && now.Stamp != n.Stamp, err
}

// Settled reports whether every change that a read from now on does not see will change the stamp.
// If mapped is set, a process may have the file mapped for writing. Such writes set the times only
// if their page is clean, so Settled writes the pages out.
func (n *Node) Settled(mapped bool) (bool, error) {
	settled := n.root.SettledAt(n.Entry, n.opened)
	if settled && mapped && n.IsRegular() {
		return true, n.Clean()
	}
	return settled, nil
}

// SettledAt reports what [Node.Settled] does for a file that was opened at a time.
func (r *Root) SettledAt(e *Entry, opened time.Time) bool {
	neverClean := r.kind == unix.TMPFS_MAGIC || r.kind == unix.RAMFS_MAGIC
	if neverClean && e.IsRegular() {
		return false
	}
	return opened.Sub(time.Unix(e.Stamp.Ctime.Sec, e.Stamp.Ctime.Nsec)) >= Margin
}

// Clean writes the file's pages out. The kernel then notices the next write to each through a mapping.
func (n *Node) Clean() error {
	if kind := n.root.kind; kind == unix.EXT4_SUPER_MAGIC || kind == unix.XFS_SUPER_MAGIC {
		// It cleans the pages as fsync does, without a flush of the disk's cache for each file.
		return pathError("sync", n.Path, unix.SyncFileRange(n.fd, 0, 0, unix.SYNC_FILE_RANGE_WRITE_AND_WAIT))
	}
	return pathError("sync", n.Path, unix.Fsync(n.fd))
}

// Describe adds the extended attributes and the target of a symbolic link to the entry.
func (n *Node) Describe() (err error) {
	if n.Mount {
		return nil
	}
	if n.Type() == unix.S_IFLNK {
		buf := make([]byte, unix.PathMax)
		length, linkErr := unix.Readlinkat(n.fd, "", buf)
		if linkErr != nil {
			return pathError("read the link", n.Path, linkErr)
		}
		n.Target = string(buf[:length])
	}
	n.Xattrs, err = n.xattrs()
	return pathError("read the extended attributes of", n.Path, err)
}

func (n *Node) xattrs() ([]Xattr, error) {
	self := n.Self()
	list, err := sized(func(buf []byte) (int, error) { return unix.Listxattr(self, buf) })
	if errors.Is(err, unix.ENOTSUP) {
		return nil, nil
	}
	var all []Xattr
	for name := range strings.FieldsFuncSeq(list, func(r rune) bool { return r == 0 }) {
		value, getErr := sized(func(buf []byte) (int, error) { return unix.Getxattr(self, name, buf) })
		switch {
		case getErr == nil && !derived(name):
			all = append(all, Xattr{name, value})
		case getErr != nil && !errors.Is(getErr, unix.ENODATA):
			return nil, getErr
		}
	}
	slices.SortFunc(all, func(a, b Xattr) int { return strings.Compare(a.Name, b.Name) })
	return all, err
}

// derived reports whether an attribute is only the second name under which XFS shows an ACL to root.
func derived(name string) bool {
	return name == "trusted.SGI_ACL_FILE" || name == "trusted.SGI_ACL_DEFAULT"
}

// sized calls get with a small buffer, and with the largest that Linux fills if that is too small.
func sized(get func([]byte) (int, error)) (string, error) {
	buf := make([]byte, 128)
	n, err := get(buf)
	if errors.Is(err, unix.ERANGE) {
		buf = make([]byte, 1<<16)
		n, err = get(buf)
	}
	if err != nil {
		return "", err
	}
	return string(buf[:n]), nil
}
