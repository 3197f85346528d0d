package treesync

import (
	"bytes"
	"fmt"

	"skep/exec/fstree"
)

// Applier changes a tree by records in the order of a walk, with every directory among them.
// Applying the same records again, after any part of them, gives the same tree.
type Applier struct {
	// Live lets the first name of a hard link be missing.
	Live bool
	// Before, if set, sees each record with an entry before it is applied.
	Before func(*Record)
	// SizeBefore is the size that the file of Node had before its record.
	SizeBefore int64

	tree, targets *fstree.Root
	hasher        Hasher
	// open are the directories above the last entry, and that entry. Their metadata is set last.
	open     []target
	readBack []byte
	unsent   int
}

type target struct {
	node *fstree.Node
	want *fstree.Entry
}

// NewApplier opens a tree. The hasher is for records of the kind Data.
func NewApplier(dir string, hasher Hasher) (*Applier, error) {
	tree, err := fstree.OpenRoot(dir)
	if err != nil {
		return nil, err
	}
	targets, err := fstree.OpenRoot(dir)
	if err != nil {
		tree.Close()
		return nil, err
	}
	return &Applier{tree: tree, targets: targets, hasher: hasher, readBack: make([]byte, fstree.SpanSize)}, nil
}

// Close closes the tree.
func (a *Applier) Close() {
	for _, t := range a.open {
		t.node.Close()
	}
	a.tree.Close()
	a.targets.Close()
}

// Node returns the file of the last record of the kind Create or Update.
func (a *Applier) Node() *fstree.Node { return a.open[len(a.open)-1].node }

// Put applies a record. Data and holes must lie within the regular file before them.
func (a *Applier) Put(r *Record) error {
	switch {
	case r.Entry != nil:
		return a.entry(r)
	case r.Kind == KindData && len(a.open) > 0:
		return a.write(r)
	case r.Kind == KindHole && len(a.open) > 0:
		return a.Node().Punch(r.Offset, r.Length)
	}
	return r.Unexpected()
}

// Finish completes the entries that are still open.
func (a *Applier) Finish() error {
	for len(a.open) > 0 {
		if err := a.leave(); err != nil {
			return err
		}
	}
	return nil
}

func (a *Applier) leave() error {
	t := a.open[len(a.open)-1]
	a.open = a.open[:len(a.open)-1]
	defer t.node.Close()
	a.unsent = 0
	return t.node.SetMetadata(t.want)
}

func (a *Applier) entry(r *Record) error {
	e := r.Entry
	for len(a.open) > 0 && !fstree.Within(e.Path, a.Node().Path) {
		if err := a.leave(); err != nil {
			return err
		}
	}
	if a.Before != nil {
		a.Before(r)
	}
	switch r.Kind {
	case KindRemove:
		return a.tree.Remove(e.Path)
	case KindLink:
		if err := a.tree.Link(e.Path, a.targets, e.Link); !a.Live || !fstree.Vanished(err) {
			return err
		}
		return a.tree.Remove(e.Path)
	case KindCreate, KindUpdate:
		node, err := a.openEntry(e, r.Kind == KindCreate)
		if err != nil {
			return err
		}
		a.open = append(a.open, target{node, e})
		a.SizeBefore = node.Size
		return node.Resize(e.Size)
	default:
		return r.Unexpected()
	}
}

func (a *Applier) openEntry(e *fstree.Entry, create bool) (*fstree.Node, error) {
	if create {
		return a.tree.Create(e)
	}
	node, err := a.tree.Edit(e.Path)
	if err == nil {
		ordinary := e.IsDir() || e.IsRegular()
		if node.Type() == e.Type() && (ordinary || sameSpecial(node, e)) {
			return node, nil
		}
		node.Close()
		err = fmt.Errorf("%.300q has changed its type in the copy", e.Path)
	}
	if e.IsDir() || e.IsRegular() {
		return nil, err
	}
	return a.tree.Create(e)
}

func sameSpecial(node *fstree.Node, e *fstree.Entry) bool {
	return node.Describe() == nil && node.Target == e.Target && node.Device == e.Device
}

// write verifies what the file has afterwards by the sum that the sender has made.
func (a *Applier) write(r *Record) error {
	node := a.Node()
	if err := node.Write(r.Data, r.Offset); err != nil {
		return err
	}
	written, err := node.Read(a.readBack[:min(len(r.Data), fstree.SpanSize)], r.Offset)
	if err != nil {
		return err
	}
	if !bytes.Equal(a.hasher.Append(nil, r.Offset, written), r.Sum) {
		return fmt.Errorf("%w: %.300q has a wrong checksum at byte %d", ErrRecordDamaged, node.Path, r.Offset)
	}
	if a.unsent += len(r.Data); a.unsent >= 8<<20 || r.Offset+int64(len(r.Data)) == node.Size {
		a.unsent = 0
		node.StartWriting()
	}
	return nil
}
