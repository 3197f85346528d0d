package treesync

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strconv"

	"golang.org/x/sys/unix"

	"skep/exec/fstree"
)

// stash holds what later snapshots have taken from the files of a view. Files go by their inode in the mirror.
type stash struct {
	mirror, dir string
	own         *fstree.Root
	room        ReplicaRoom
	// unread has the size of each file that the reader may still want.
	unread map[uint64]int64
	kept   map[uint64]*keptFile
	buf    []byte
}

// keptFile is a file that has changed.
type keptFile struct {
	target string
	xattrs []fstree.Xattr
	// linked says that it has lost a name in the mirror, and got one in the stash.
	linked bool
	// bytes were overwritten or cut off. A sparse file has them at the same offsets.
	bytes fstree.Ranges
}

func linkName(inode uint64) string { return strconv.FormatUint(inode, 10) }

func bytesName(inode uint64) string { return linkName(inode) + ".old" }

func newStash(mirror, dir string) (*stash, error) {
	own, err := fstree.OpenRoot(dir)
	return &stash{mirror: mirror, dir: dir, own: own, room: ReplicaRoom{Dir: dir}, unread: map[uint64]int64{}, kept: map[uint64]*keptFile{}}, err
}

func (s *stash) close() { s.own.Close() }

// inMirror opens a path. A root is not kept, since it holds directories open that a snapshot may replace.
func (s *stash) inMirror(path string) (*fstree.Node, error) {
	tree, err := fstree.OpenRoot(s.mirror)
	if err != nil {
		return nil, err
	}
	defer tree.Close()
	return tree.Open(path)
}

// keepFor keeps what a step is about to take, except for the blocks that it will write.
func (s *stash) keepFor(step *Record) error {
	node, err := s.inMirror(step.Entry.Path)
	if fstree.Vanished(err) {
		return nil
	}
	if err != nil {
		return err
	}
	defer node.Close()
	if step.Kind == KindUpdate {
		return s.keepBytes(node, step.Entry.Size, fstree.End)
	}
	if step.Kind == KindLink && s.hasName(node, step.Entry.Link) {
		return nil // The step changes nothing.
	}
	return s.keepTree(node.Path)
}

func (s *stash) hasName(node *fstree.Node, path string) bool {
	other, err := s.inMirror(path)
	if err != nil {
		return false
	}
	defer other.Close()
	return other.Stamp.Inode == node.Stamp.Inode
}

// keepTree keeps a path that is about to be removed, and all below it.
func (s *stash) keepTree(top string) error {
	tree, err := fstree.OpenRoot(s.mirror)
	if err != nil {
		return err
	}
	defer tree.Close()
	only := fstree.NewSelection()
	only.AddTree(top)
	for walker := tree.WalkOnly(only); err == nil; {
		var e *fstree.Entry
		if e, err = walker.Next(); err == nil && fstree.Within(e.Path, top) {
			err = s.keepWhole(e.Path)
		}
	}
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

func (s *stash) keepWhole(path string) error {
	node, err := s.inMirror(path)
	if err != nil {
		return err
	}
	defer node.Close()
	inode := node.Stamp.Inode
	f, err := s.keepMetadata(node)
	if needsLink := f != nil && !f.linked && s.unread[inode] > 0; !needsLink {
		return err
	}
	f.linked = true
	return node.LinkTo(filepath.Join(s.dir, linkName(inode)))
}

// keepMetadata returns nil for a file that the reader does not want.
func (s *stash) keepMetadata(node *fstree.Node) (*keptFile, error) {
	inode := node.Stamp.Inode
	if _, wanted := s.unread[inode]; wanted && s.kept[inode] == nil {
		if err := node.Describe(); err != nil {
			return nil, err
		}
		s.kept[inode] = &keptFile{target: node.Target, xattrs: node.Xattrs}
	}
	return s.kept[inode], nil
}

// keepBytes keeps the metadata of a file, and a range of it.
func (s *stash) keepBytes(node *fstree.Node, from, to int64) error {
	f, err := s.keepMetadata(node)
	if f == nil {
		return err
	}
	inode := node.Stamp.Inode
	to = min(to, s.unread[inode])
	missing := fstree.Between(from, to).Without(f.bytes)
	if len(missing) == 0 {
		return nil
	}
	old, err := s.own.Edit(bytesName(inode))
	if fstree.Vanished(err) {
		old, err = s.own.Create(&fstree.Entry{Path: bytesName(inode), Mode: unix.S_IFREG})
	}
	if err != nil {
		return err
	}
	defer old.Close()
	err = old.Resize(s.unread[inode])
	for _, r := range missing {
		if err == nil && !old.CloneRange(node, r.From, r.To-r.From) {
			err = s.copyBytes(node, old, r)
		}
	}
	if err != nil {
		return fmt.Errorf("save the snapshot's version of a file that tasks have changed since: %w", err)
	}
	f.bytes.Insert(from, to)
	return nil
}

func (s *stash) copyBytes(from, to *fstree.Node, r fstree.Range) error {
	if s.buf == nil {
		s.buf = make([]byte, fstree.SpanSize)
	}
	return from.SpansIn(s.buf, r.From, r.To, func(span fstree.Span) error {
		if err := s.room.Spend(int64(len(span.Data))); err != nil {
			return err
		}
		return to.Write(span.Data, span.Offset)
	})
}

// open returns a listed entry with its metadata of that time, and the file as it is now. That is nil if it had no content.
func (s *stash) open(listed *fstree.Entry) (e *fstree.Entry, present *fstree.Node, err error) {
	inode := listed.Stamp.Inode
	if _, wanted := s.unread[inode]; !wanted {
		return nil, nil, fmt.Errorf("internal error: the file %.300q of the snapshot is read twice", listed.Path)
	}
	f := s.kept[inode]
	switch {
	case f != nil && listed.Size == 0:
	case f != nil && f.linked:
		present, err = s.own.Open(linkName(inode))
	default:
		present, err = s.inMirror(listed.Path)
	}
	if err != nil {
		return nil, nil, err
	}
	if f == nil {
		if f, err = s.keepMetadata(present); f == nil || present.Stamp.Inode != inode {
			present.Close()
			return nil, nil, errors.Join(err, fmt.Errorf("%.300q %w", listed.Path, ErrChanged))
		}
	}
	e = new(*listed)
	e.Target, e.Xattrs = f.target, f.xattrs
	return e, present, nil
}

// release stops keeping a file that has been read.
func (s *stash) release(listed *fstree.Entry) {
	if !listed.Shared {
		delete(s.unread, listed.Stamp.Inode)
		delete(s.kept, listed.Stamp.Inode)
	}
}
