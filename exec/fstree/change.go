package fstree

import (
	"errors"
	"slices"

	"golang.org/x/sys/unix"
)

// Create puts an empty file of e's type in the place of whatever has its path. Only its owner
// may use it until SetMetadata.
func (r *Root) Create(e *Entry) (*Node, error) {
	dir, name, err := r.parent(e.Path)
	if err == nil {
		err = r.replace(dir, name, func() error { return create(dir, name, e) })
	}
	if err != nil {
		return nil, pathError("create", e.Path, err)
	}
	return r.Edit(e.Path)
}

func create(dir int, name string, e *Entry) error {
	switch e.Type() {
	case unix.S_IFDIR:
		return unix.Mkdirat(dir, name, 0o700)
	case unix.S_IFLNK:
		return unix.Symlinkat(e.Target, dir, name)
	}
	return unix.Mknodat(dir, name, e.Type()|0o600, int(e.Device))
}

func (r *Root) replace(dir int, name string, put func() error) error {
	err := put()
	if errors.Is(err, unix.EEXIST) {
		if err = r.remove(dir, name); err == nil {
			err = put()
		}
	}
	return err
}

// Link makes path another name of the file at first, unless it is one. It looks for that file in
// targets, which is the same tree.
func (r *Root) Link(path string, targets *Root, first string) error {
	fromDir, fromName, err := targets.parent(first)
	if err != nil {
		return pathError("link to", first, err)
	}
	want, err := targets.entry(fromDir, fromName, first)
	if err != nil {
		return err
	}
	dir, name, err := r.parent(path)
	if err != nil {
		return pathError("link", path, err)
	}
	have, err := r.entry(dir, name, path)
	if err == nil && have.Stamp.Inode == want.Stamp.Inode && have.Filesystem == want.Filesystem {
		return nil
	}
	return pathError("link", path, r.replace(dir, name, func() error { return unix.Linkat(fromDir, fromName, dir, name, 0) }))
}

// Remove removes a path with all that is below it, if it exists. It fails at a mount.
func (r *Root) Remove(path string) error {
	dir, name, err := r.parent(path)
	if err == nil {
		err = r.remove(dir, name)
	}
	return pathError("remove", path, err)
}

func (r *Root) remove(parent int, name string) error {
	err := unix.Unlinkat(parent, name, 0)
	if errors.Is(err, unix.ENOENT) {
		return nil
	}
	if !errors.Is(err, unix.EISDIR) {
		return err
	}
	dir, err := r.enter(parent, name)
	if err != nil {
		return err
	}
	defer func() { _ = unix.Close(dir) }()
	list, err := readNames(dir, make([]byte, 8<<10))
	for child, ok := list.next(); ok && err == nil; child, ok = list.next() {
		err = r.remove(dir, child)
	}
	if err != nil {
		return err
	}
	return unix.Unlinkat(parent, name, unix.AT_REMOVEDIR)
}

// SetMetadata gives the file the owner, extended attributes, mode and times of want. It changes
// only what differs, so that a file that is right keeps its stamp.
func (n *Node) SetMetadata(want *Entry) error {
	have, err := n.root.entry(n.fd, "", n.Path)
	if err != nil {
		return err
	}
	// The owner comes first, since a change of it clears setuid and capabilities.
	chown := have.UID != want.UID || have.GID != want.GID
	if chown {
		if err = unix.Fchownat(n.fd, "", int(want.UID), int(want.GID), unix.AT_EMPTY_PATH); err != nil {
			return pathError("set the owner of", n.Path, err)
		}
	}
	changed, err := n.setXattrs(want.Xattrs)
	if err != nil {
		return pathError("set the extended attributes of", n.Path, err)
	}
	if (chown || changed || have.Mode != want.Mode) && want.Type() != unix.S_IFLNK {
		if err = unix.Chmod(n.Self(), want.Mode&0o7777); err != nil {
			return pathError("set the mode of", n.Path, err)
		}
	}
	if have.Mtime == want.Mtime {
		return nil
	}
	times := []unix.Timespec{unix.Timespec(want.Atime), unix.Timespec(want.Mtime)}
	return pathError("set the times of", n.Path, unix.UtimesNanoAt(unix.AT_FDCWD, n.Self(), times, 0))
}

func (n *Node) setXattrs(want []Xattr) (changed bool, err error) {
	have, err := n.xattrs()
	if err != nil || slices.Equal(have, want) {
		return false, err
	}
	// A machine with SELinux labels every file by its own policy.
	const label = "security.selinux"
	for _, x := range have {
		if !slices.Contains(want, x) && x.Name != label {
			changed = true
			if err = unix.Removexattr(n.Self(), x.Name); err != nil {
				return true, err
			}
		}
	}
	for _, x := range want {
		if !slices.Contains(have, x) {
			changed = true
			if err = unix.Setxattr(n.Self(), x.Name, []byte(x.Value), 0); err != nil && x.Name != label {
				return true, err
			}
		}
	}
	return changed, nil
}
