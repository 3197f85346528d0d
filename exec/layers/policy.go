package layers

import (
	"archive/tar"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// Whiteouts of the image format.
const (
	whiteout       = ".wh."
	whiteoutOpaque = ".wh..wh..opq"
)

// maxLinks is how many symbolic links a path may have.
const maxLinks = 40

// adminAttr begins the attributes that control overlayfs. No image may set them.
const adminAttr = "SCHILY.xattr.trusted."

// policy checks the entries of a tar, converts whiteouts to those of overlayfs, and records
// which directories have no entry. It runs in the thread whose root is the layer, so its
// absolute paths are paths in the layer.
type policy struct {
	limits  Limits
	entries int
	bytes   int64
	disk    int64

	root      *tar.Header     // of the root directory itself
	described map[string]bool // directories with an entry
	needed    map[string]bool // directories that entries are in
	whiteouts map[string]bool // paths with a whiteout
}

// filter checks an entry before any part of it is made.
func (p *policy) filter(h *tar.Header) (bool, error) {
	if p.entries++; p.entries > p.limits.Entries {
		return false, refuse("more than %d files", p.limits.Entries)
	}
	if p.bytes += h.Size; p.bytes > p.limits.Bytes || h.Size < 0 {
		return false, refuse("larger than %d bytes", p.limits.Bytes)
	}
	const block = 4096
	p.disk += (h.Size + block - 1) / block * block
	if h.Typeflag == tar.TypeDir {
		p.disk += block
	}
	for key := range h.PAXRecords {
		if strings.HasPrefix(key, adminAttr) {
			delete(h.PAXRecords, key)
		}
	}
	switch h.Typeflag {
	case tar.TypeGNUSparse, tar.TypeCont:
		h.Typeflag = tar.TypeReg
	case tar.TypeXGlobalHeader:
		return false, nil
	}
	if h.Name = path.Clean(strings.TrimLeft(h.Name, "/")); h.Name == "." {
		if h.Typeflag == tar.TypeDir { // nothing else can replace the root
			p.root = h
		}
		return false, nil
	}
	if err := checkName(h.Name); err != nil {
		return false, err
	}
	if h.Typeflag == tar.TypeLink {
		if climbs(strings.TrimLeft(h.Linkname, "/")) {
			return false, refuse("%q links to %q, outside of the layer", h.Name, h.Linkname)
		}
	}
	return true, nil
}

// checkName refuses names that lead out of the layer, and whiteouts without a valid name. The
// name is clean and relative.
func checkName(name string) error {
	if climbs(name) {
		return refuse("%q is outside of the layer", name)
	}
	base := path.Base(name)
	if hidden, ok := strings.CutPrefix(base, whiteout); ok && base != whiteoutOpaque {
		if hidden == "" || hidden == "." || hidden == ".." {
			return refuse("whiteout %q does not name a file", name)
		}
	}
	return nil
}

// climbs reports whether a relative path leads above its start.
func climbs(name string) bool {
	clean := path.Clean(name)
	return clean == ".." || strings.HasPrefix(clean, "../")
}

// admit is called when an entry is about to be made at a path whose parents exist. It returns
// false if it has converted the entry, which is a whiteout.
func (p *policy) admit(h *tar.Header, at string) (bool, error) {
	if lexical := "/" + h.Name; at != lexical {
		if err := checkFollowed(h.Name); err != nil {
			return false, err
		}
	}
	p.note(h, at)
	dir, base := path.Split(at)
	if base == whiteoutOpaque {
		return false, unix.Setxattr(path.Clean(dir), opaqueAttr, []byte("y"), 0)
	}
	if hidden, ok := strings.CutPrefix(base, whiteout); ok {
		return false, p.hide(path.Join(dir, hidden))
	}
	return true, nil
}

// hide makes a whiteout, unless the layer has the path itself: then its file replaces the one
// below.
func (p *policy) hide(at string) error {
	if p.whiteouts == nil {
		p.whiteouts = map[string]bool{}
	}
	p.whiteouts[at] = true
	if _, err := os.Lstat(at); err == nil {
		return nil
	}
	if err := unix.Mknod(at, unix.S_IFCHR, 0); err != nil {
		return &os.PathError{Op: "mknod", Path: at, Err: err}
	}
	return nil
}

// note records the directories that have an entry, and those that entries are in.
func (p *policy) note(h *tar.Header, at string) {
	if p.described == nil {
		p.described, p.needed = map[string]bool{}, map[string]bool{}
	}
	if h.Typeflag == tar.TypeDir {
		p.described[at] = true
	}
	for dir := path.Dir(at); dir != "/" && !p.needed[dir]; dir = path.Dir(dir) {
		p.needed[dir] = true
	}
}

// checkFollowed refuses to make a file through a relative link that leads out of the layer. An
// absolute link starts at the layer's root, and from there ".." stays inside, as in a container.
func checkFollowed(name string) error {
	var at []string // the path so far, without links
	absolute := false
	rest := strings.Split(path.Dir(name), "/")
	for links := 0; len(rest) > 0; {
		part := rest[0]
		rest = rest[1:]
		switch part {
		case "", ".":
			continue
		case "..":
			if len(at) == 0 && !absolute {
				return refuse("%q would be created through a link that points outside the layer", name)
			}
			at = at[:max(len(at)-1, 0)]
			continue
		}
		here := "/" + path.Join(append(slices.Clone(at), part)...)
		fi, err := os.Lstat(here)
		if err != nil || fi.Mode()&fs.ModeSymlink == 0 {
			at = append(at, part)
			continue
		}
		target, err := os.Readlink(here)
		if err != nil {
			return err
		}
		if links++; links > maxLinks {
			return refuse("%q would be created through more than %d links", name, maxLinks)
		}
		if path.IsAbs(target) {
			at, absolute = nil, true
		}
		rest = append(strings.Split(target, "/"), rest...)
	}
	return nil
}

// finish sets what depends on all entries: replaced directories, and the root's mode and
// owner.
func (p *policy) finish() error {
	for _, at := range slices.Sorted(maps.Keys(p.whiteouts)) {
		if fi, err := os.Lstat(at); err == nil && fi.IsDir() {
			if err := unix.Setxattr(at, opaqueAttr, []byte("y"), 0); err != nil {
				return &os.PathError{Op: "setxattr", Path: at, Err: err}
			}
		}
	}
	if p.root == nil {
		return nil
	}
	if err := os.Lchown("/", p.root.Uid, p.root.Gid); err != nil {
		return fmt.Errorf("root directory: %w", err)
	}
	if err := os.Chmod("/", p.root.FileInfo().Mode()); err != nil {
		return fmt.Errorf("root directory: %w", err)
	}
	return os.Chtimes("/", p.root.ModTime, p.root.ModTime)
}

// impliedDirs returns the directories without an entry, as relative paths.
func (p *policy) impliedDirs() []string {
	var dirs []string
	if p.root == nil {
		dirs = append(dirs, ".")
	}
	for dir := range p.needed {
		if !p.described[dir] {
			dirs = append(dirs, strings.TrimPrefix(dir, "/"))
		}
	}
	slices.Sort(dirs)
	return dirs
}
