package fileaccess

import (
	"crypto/sha256"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"syscall"

	"golang.org/x/sys/unix"

	"skep/exec/filetree"
)

// A folder's version has only files, so a volume that is filled again from its release loses a task's chown
// and its empty directories. An entrypoint repeats those, but a job that has completed does not. This file notices such a change.

// ownersAttr is the extended attribute of a volume's directory with the [owners.sum] of its first files.
const ownersAttr = "user.skep.owners"

// owners has each combination of owner, group and write permissions that occurs in a tree, and each directory without
// files. Later deploys give new files the owner of their directory, so they usually leave it as it is.
type owners map[string]bool

// add must get a directory before its files.
func (o owners) add(name string, info fs.FileInfo) {
	if info.IsDir() {
		o[name+"/"] = true
	} else {
		for dir := range filetree.Parents(name) {
			delete(o, dir+"/")
		}
	}
	stat, _ := info.Sys().(*syscall.Stat_t) // on Linux it is nothing else
	writable := info.Mode().Perm() & 0o022
	isLikeMountPoint := stat.Uid == 0 && stat.Gid == 0 && writable == 0 // the runtime makes those
	if !isLikeMountPoint && info.Mode().Type() != fs.ModeSymlink {
		o[fmt.Sprint(stat.Uid, stat.Gid, writable)] = true
	}
}

func (o owners) sum() string {
	return fmt.Sprintf("%.8x", sha256.Sum256(fmt.Append(nil, slices.Sorted(maps.Keys(o)))))
}

// noteOwners records the owners of a volume's first files.
func (v opened) noteOwners() {
	noneIsTransient := func(fs.DirEntry) bool { return false }
	if l, ok := listUploads(v.dir, noneIsTransient); ok {
		_ = unix.Setxattr(v.dir, ownersAttr, []byte(l.owners.sum()), 0) // without it, they count as changed
	}
}

// differFromFirst reports whether the volume in dir had other owners when it was filled, or may have had, because it
// has no record of them.
func (o owners) differFromFirst(dir string) bool {
	first := make([]byte, 64)
	n, err := unix.Getxattr(dir, ownersAttr, first)
	return err != nil || string(first[:n]) != o.sum()
}
