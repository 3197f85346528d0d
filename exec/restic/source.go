package restic

import (
	"errors"
	"io"
	"iter"

	"golang.org/x/sys/unix"

	"skep/exec/fstree"
	"skep/exec/restic/repofile"
)

// sourceWalk is a position in the tree that is backed up.
type sourceWalk struct {
	fstree.Source

	next func() (*fstree.Entry, error)
	// ahead is the entry that take returns next. It is nil before the first call, and after the last entry.
	ahead *fstree.Entry
}

func (w *sourceWalk) take() (e *fstree.Entry, err error) {
	e = w.ahead
	if w.ahead, err = w.next(); errors.Is(err, io.EOF) {
		return e, nil
	}
	return e, err
}

// namesIn returns the names in the directory that was just taken. The caller takes each, and all that is below it.
func (w *sourceWalk) namesIn(dir string) iter.Seq[string] {
	return func(yield func(string) bool) {
		for w.ahead != nil {
			if parent, name := fstree.Split(w.ahead.Path); parent != dir || !yield(name) {
				return
			}
		}
	}
}

// nodeOf returns the node for an entry of a list.
func nodeOf(e *fstree.Entry) *repofile.Node {
	modified := timeOf(unix.Timespec(e.Mtime))
	node := &repofile.Node{
		UID: e.UID, GID: e.GID, Inode: e.Stamp.Inode, Device: e.Device, Size: e.Size,
		// A true time of access would change every tree that a backup has read.
		ModTime: modified, AccessTime: modified, ChangeTime: timeOf(unix.Timespec(e.Stamp.Ctime)),
	}
	if node.Type, node.Mode = typeAndMode(e.Mode); e.Shared {
		node.Links, node.DeviceID = uint64(e.Names), e.Filesystem
	}
	return node
}

// describe adds what only an open entry has.
func describe(node *repofile.Node, e *fstree.Entry) {
	node.LinkTarget, node.RawLinkTarget = e.Target, rawUnlessUTF8(e.Target)
	for _, x := range e.Xattrs {
		node.Attributes = append(node.Attributes, repofile.Attribute{Name: x.Name, RawName: rawUnlessUTF8(x.Name), Value: []byte(x.Value)})
	}
}

// contentReader reads a file from its start.
type contentReader struct {
	content fstree.Content
	offset  int64
}

func (r *contentReader) Read(buf []byte) (int, error) {
	data, err := r.content.Read(buf, r.offset)
	if r.offset += int64(len(data)); err == nil && len(data) < len(buf) {
		err = io.EOF
	}
	return len(data), err
}
