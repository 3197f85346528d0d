package treesync

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"skep/exec/fstree"
)

// IdleFiles is a [fstree.Source] for a tree that tasks are writing to. Only its idle files can be read: the regular files
// that have not changed since [IdleFiles.Since]. Opening any other file fails with ErrChanged, and so does every read of
// a file that has changed since it was listed. The content of a file that was read to its end therefore belongs to its
// listed stamp, for as long as the machine runs.
type IdleFiles struct {
	// Since is long enough ago that any later change gives a file another stamp.
	Since time.Time

	walked, opened *fstree.Root
}

// OpenIdleFiles opens a tree.
func OpenIdleFiles(dir string) (*IdleFiles, error) {
	walked, err := fstree.OpenRoot(dir)
	if err != nil {
		return nil, err
	}
	opened, err := fstree.OpenRoot(dir)
	if err != nil {
		walked.Close()
		return nil, err
	}
	return &IdleFiles{Since: time.Now().Add(-fstree.Margin), walked: walked, opened: opened}, nil
}

// Close closes the tree.
func (f *IdleFiles) Close() {
	f.walked.Close()
	f.opened.Close()
}

// List implements [fstree.Source].
func (f *IdleFiles) List() func() (*fstree.Entry, error) { return f.walked.Walk().Next }

// Open implements [fstree.Source].
func (f *IdleFiles) Open(listed *fstree.Entry) (*fstree.Entry, fstree.Content, error) {
	if !isIdle(f.opened, listed, f.Since) {
		return nil, nil, ErrChanged
	}
	return openUnchanged(f.opened, listed)
}

// isIdle reports whether e is a regular file whose stamp shows that it has not changed since a time.
func isIdle(tree *fstree.Root, e *fstree.Entry, since time.Time) bool {
	return e.IsRegular() && tree.SettledAt(e, since.Add(fstree.Margin))
}

// openUnchanged opens a regular file that must still have its listed stamp.
func openUnchanged(tree *fstree.Root, listed *fstree.Entry) (*fstree.Entry, fstree.Content, error) {
	changed := fmt.Errorf("%.300q %w", "/"+listed.Path, ErrChanged)
	node, err := openSource(tree, listed)
	if node == nil {
		return nil, nil, cmp.Or(err, changed)
	}
	// Once the pages are written out, a write through a mapping changes the stamp, too.
	settled, err := node.Settled(true)
	if err != nil || !settled || node.Stamp != listed.Stamp {
		node.Close()
		return nil, nil, cmp.Or(err, changed)
	}
	return node.Entry, unchangedFile{node}, nil
}

// unchangedFile checks the stamp after each read. The kernel changes the stamp before the data, so a read that has seen
// new data fails.
type unchangedFile struct{ node *fstree.Node }

// Read implements [fstree.Content].
func (f unchangedFile) Read(buf []byte, offset int64) ([]byte, error) {
	data, err := f.node.Read(buf, offset)
	if err = errors.Join(err, checkStill(f.node)); err != nil {
		return nil, err
	}
	return data, nil
}

// SpansOf implements [fstree.Content].
func (f unchangedFile) SpansOf(buf []byte, parts fstree.Ranges, visit func(fstree.Span) error) error {
	return f.node.SpansOf(buf, parts, func(span fstree.Span) error {
		if err := checkStill(f.node); err != nil {
			return err
		}
		return visit(span)
	})
}

// Close implements [fstree.Content].
func (f unchangedFile) Close() { f.node.Close() }
