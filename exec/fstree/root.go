package fstree

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"golang.org/x/sys/unix"
)

// ErrMount is the error for a path that leads into a mount.
var ErrMount = errors.New("the path is a mount point")

// Root is an open tree. It keeps the directories of the last path open, so paths are cheapest in
// the order of Compare. It is for one goroutine.
type Root struct {
	open       []openDir
	filesystem uint64
	kind       int64
}

type openDir struct {
	path string
	fd   int
}

// OpenRoot opens a tree. The last name of dir may not be a symbolic link.
func OpenRoot(dir string) (*Root, error) {
	fd, err := openQuietly(unix.AT_FDCWD, dir, unix.O_DIRECTORY|unix.O_NOFOLLOW)
	if err != nil {
		return nil, &fs.PathError{Op: "open", Path: dir, Err: err}
	}
	var st unix.Stat_t
	var sfs unix.Statfs_t
	if err = errors.Join(unix.Fstat(fd, &st), unix.Fstatfs(fd, &sfs)); err != nil {
		_ = unix.Close(fd)
		return nil, &fs.PathError{Op: "stat", Path: dir, Err: err}
	}
	return &Root{open: []openDir{{"", fd}}, filesystem: st.Dev, kind: sfs.Type}, nil
}

// Close closes the tree.
func (r *Root) Close() {
	for len(r.open) > 0 {
		r.pop()
	}
}

// Sync makes all changes to the tree's file system durable. It reports every failure to write
// since the tree was opened.
func (r *Root) Sync() error { return pathError("sync", "", unix.Syncfs(r.open[0].fd)) }

func (r *Root) pop() {
	_ = unix.Close(r.open[len(r.open)-1].fd)
	r.open = r.open[:len(r.open)-1]
}

// parent returns the directory of a path, which is open until the next call, and the name in it.
func (r *Root) parent(path string) (fd int, name string, err error) {
	if !ValidPath(path) {
		return 0, "", unix.EINVAL
	}
	dir, name := Split(path)
	for !Within(dir, r.open[len(r.open)-1].path) {
		r.pop()
	}
	for {
		top := r.open[len(r.open)-1]
		if top.path == dir {
			return top.fd, name, nil
		}
		next, _, _ := strings.Cut(strings.TrimPrefix(dir[len(top.path):], "/"), "/")
		if fd, err = r.enter(top.fd, next); err != nil {
			return 0, "", err
		}
		r.open = append(r.open, openDir{join(top.path, next), fd})
	}
}

// enter opens a directory in another.
func (r *Root) enter(dir int, name string) (int, error) {
	fd, err := openQuietly(dir, name, unix.O_DIRECTORY|unix.O_NOFOLLOW)
	if err != nil {
		return 0, err
	}
	e, err := stat(fd, "", r.filesystem)
	if err == nil && e.Mount {
		err = ErrMount
	}
	if err != nil {
		_ = unix.Close(fd)
		return 0, err
	}
	return fd, nil
}

// openQuietly opens a file so that reading does not change its access time, where that is allowed.
func openQuietly(dir int, name string, flags int) (int, error) {
	quiet := unix.O_NOATIME
	for {
		fd, err := unix.Openat(dir, name, flags|quiet|unix.O_CLOEXEC, 0o600)
		switch {
		case errors.Is(err, unix.EINTR):
		case errors.Is(err, unix.EPERM) && quiet != 0:
			quiet = 0
		default:
			return fd, err
		}
	}
}

// pathError quotes the path, which a task has chosen.
func pathError(op, path string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s %.300q: %w", op, "/"+path, err)
}
