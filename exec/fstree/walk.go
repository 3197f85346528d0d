package fstree

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"slices"

	"golang.org/x/sys/unix"
)

// Walker returns the entries of a tree in the order of Compare, at the cost of one stat each.
// What vanishes meanwhile is left out. A mount on a directory is an empty directory, and a mount
// on a file is left out. It holds the names of the directories that it is in, and the first names
// of files whose other names it has not yet seen.
type Walker struct {
	root    *Root
	only    *Selection
	started bool
	pending *Entry
	levels  []level
	shared  map[[2]uint64]firstName
	buf     []byte
}

type level struct {
	path  string
	names names
}

type firstName struct {
	path string
	left uint32
}

// Walk begins a walk, during which r has no other use.
func (r *Root) Walk() *Walker {
	return &Walker{root: r, shared: map[[2]uint64]firstName{}, buf: make([]byte, 32<<10)}
}

// WalkOnly is Walk for a part of the tree, or for all if only is nil. It lists no directory of which only
// some names are selected.
func (r *Root) WalkOnly(only *Selection) *Walker {
	w := r.Walk()
	w.only = only
	return w
}

// Prune leaves out the content of the directory that Next has just returned.
func (w *Walker) Prune() { w.pending = nil }

// Next returns the next entry, or io.EOF.
func (w *Walker) Next() (*Entry, error) {
	if !w.started {
		w.started = true
		return w.visit("")
	}
	if err := w.descend(); err != nil {
		return nil, err
	}
	for len(w.levels) > 0 {
		top := &w.levels[len(w.levels)-1]
		name, ok := top.names.next()
		if !ok {
			*top = level{}
			w.levels = w.levels[:len(w.levels)-1]
			continue
		}
		e, err := w.visit(join(top.path, name))
		if Vanished(err) || err == nil && e.Mount && !e.IsDir() {
			continue
		}
		return e, err
	}
	return nil, io.EOF
}

func (w *Walker) visit(path string) (*Entry, error) {
	if len(path) > MaxPath {
		return nil, pathError("stat", path, unix.ENAMETOOLONG)
	}
	dir, name, err := w.root.parent(path)
	if err != nil {
		return nil, pathError("stat", path, err)
	}
	e, err := w.root.entry(dir, name, path)
	if err != nil {
		return nil, err
	}
	if e.IsDir() && !e.Mount {
		w.pending = e
	}
	if e.Shared && !e.Mount {
		w.link(e)
	}
	return e, nil
}

func (r *Root) entry(fd int, name, path string) (*Entry, error) {
	e, err := stat(fd, name, r.filesystem)
	if err != nil {
		return nil, pathError("stat", path, err)
	}
	e.Path = path
	if e.Mount = e.Mount && path != ""; e.Mount {
		e.Stamp = Stamp{} // What happens in the mount is no change to the tree.
	}
	return e, nil
}

func (w *Walker) link(e *Entry) {
	key := [2]uint64{e.Filesystem, e.Stamp.Inode}
	first, seen := w.shared[key]
	if seen {
		e.Link = first.path
	} else {
		first = firstName{e.Path, e.Names}
	}
	first.left--
	w.shared[key] = first
	if first.left == 0 {
		delete(w.shared, key)
	}
}

func (w *Walker) descend() error {
	if w.pending == nil {
		return nil
	}
	path := w.pending.Path
	w.pending = nil
	if !w.only.Covers(path) {
		w.levels = append(w.levels, level{path, w.only.namesIn(path)})
		return nil
	}
	dir, _, err := w.root.parent(join(path, "x"))
	var list names
	if err == nil {
		list, err = readNames(dir, w.buf)
	}
	if err != nil && !Vanished(err) {
		return pathError("list", path, err)
	}
	w.levels = append(w.levels, level{path, list})
	return nil
}

// names are the sorted names of a directory. They are packed, since there may be millions: each
// is a byte with its length and then its text, in chunks that never move.
type names struct {
	chunks [][]byte
	order  []uint32
}

const chunkSize = 1 << 16

func (n *names) add(name []byte) {
	if len(n.chunks) == 0 || len(n.chunks[len(n.chunks)-1])+1+len(name) > chunkSize {
		n.chunks = append(n.chunks, nil)
	}
	last := len(n.chunks) - 1
	n.order = append(n.order, uint32(last*chunkSize+len(n.chunks[last])))
	n.chunks[last] = append(append(n.chunks[last], byte(len(name))), name...)
}

func (n *names) at(place uint32) []byte {
	text := n.chunks[place/chunkSize][place%chunkSize:]
	return text[1 : 1+int(text[0])]
}

func (n *names) next() (string, bool) {
	if len(n.order) == 0 {
		return "", false
	}
	name := n.at(n.order[0])
	n.order = n.order[1:]
	return string(name), true
}

func readNames(dir int, buf []byte) (names, error) {
	var list names
	if _, err := unix.Seek(dir, 0, io.SeekStart); err != nil {
		return names{}, err
	}
	for {
		n, err := unix.Getdents(dir, buf)
		if err == nil {
			err = list.parse(buf[:n])
		}
		if err != nil {
			return names{}, err
		}
		if n == 0 {
			break
		}
	}
	slices.SortFunc(list.order, func(a, b uint32) int { return bytes.Compare(list.at(a), list.at(b)) })
	// A name that is made anew meanwhile can be listed twice.
	list.order = slices.CompactFunc(list.order, func(a, b uint32) bool { return bytes.Equal(list.at(a), list.at(b)) })
	return list, nil
}

// parse adds the names in a series of struct linux_dirent64.
func (n *names) parse(buf []byte) error {
	const lengthAt, nameAt = 16, 19
	for len(buf) > 0 {
		length := binary.NativeEndian.Uint16(buf[lengthAt:])
		name, _, _ := bytes.Cut(buf[nameAt:length], []byte{0})
		if len(name) > unix.NAME_MAX || len(n.chunks) >= 1<<16 {
			return errors.New("the directory has too many names, or one that is too long")
		}
		if string(name) != "." && string(name) != ".." {
			n.add(name)
		}
		buf = buf[length:]
	}
	return nil
}
