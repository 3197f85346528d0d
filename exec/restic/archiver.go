package restic

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"slices"

	"github.com/restic/chunker"

	"skep/exec/fstree"
	"skep/exec/restic/repofile"
)

const (
	// maxChunk is half of restic's limit, which halves the buffers. Few chunks reach it.
	maxChunk = 4 << 20
	readSize = chunker.MinSize
)

// archiver walks a directory beside its trees in the parent snapshot, and hands new blobs to the packer.
type archiver struct {
	// progress and estimate are as in [Options].
	progress func(done, estimate int64)
	estimate int64
	// skips is set for a draft, and skipped is [Draft.Skipped].
	skips   func(error) bool
	skipped int64

	tally
	index   *index
	packer  *packer
	chunker *chunker.BaseChunker
	buffer  []byte
}

// saveTreeOf saves the tree of a directory that has these sorted names. entry saves the next of them.
func (a *archiver) saveTreeOf(ctx context.Context, names iter.Seq[string], parent repofile.ID,
	entry func(old *repofile.Node) (*repofile.Node, error),
) (repofile.ID, error) {
	old, err := a.openParent(ctx, parent)
	if err != nil {
		return repofile.ID{}, err
	}
	defer old.close()
	tree := a.index.repo.codec.NewTreeWriter()
	for name := range names {
		node, entryErr := entry(old.seek(name))
		if entryErr != nil {
			return repofile.ID{}, entryErr
		}
		node.Name = repofile.Name(name)
		if err = tree.Add(node); err != nil {
			return repofile.ID{}, err
		}
	}
	blob, data, err := tree.Finish()
	if err != nil {
		return repofile.ID{}, err
	}
	return blob.ID, a.saveBlob(ctx, blob, data)
}

// saveEntry saves the next entry of a walk, with all that is below it.
func (a *archiver) saveEntry(ctx context.Context, w *sourceWalk, old *repofile.Node) (*repofile.Node, error) {
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	e, err := w.take()
	if err != nil {
		return nil, err
	}
	node := nodeOf(e)
	save := a.saveFile
	if a.skips != nil {
		save = a.draftFile
	}
	if a.unchanged(node, old) {
		node.Content = old.Content
		node.Attributes = old.Attributes
	} else if err = save(ctx, w, e, node); err == nil && e.IsDir() {
		node.Subtree, err = a.saveDir(ctx, w, e.Path, old)
	}
	a.count(node)
	a.report(0)
	return node, at(cmp.Or(e.Path, "."), err)
}

// entryError is an error with the path of the entry at which it happened.
type entryError struct{ error }

func (e entryError) Unwrap() error { return e.error }

// at names a path in an error, unless it has one.
func at(where string, err error) error {
	if err == nil || errors.As(err, new(entryError)) {
		return err
	}
	return entryError{fmt.Errorf("%q: %w", where, err)}
}

func (a *archiver) unchanged(node, old *repofile.Node) bool {
	if old == nil || node.Type != repofile.File || old.Type != repofile.File || old.Content == nil {
		return false
	}
	same := node.Inode == old.Inode && node.Size == old.Size && node.ModTime.Equal(old.ModTime) && node.ChangeTime.Equal(old.ChangeTime)
	return same && !slices.ContainsFunc(old.Content, func(id repofile.ID) bool {
		_, stored := a.index.find(keyOf(repofile.Data, id))
		return !stored
	})
}

func (a *archiver) saveDir(ctx context.Context, w *sourceWalk, dir string, old *repofile.Node) (id repofile.ID, err error) {
	if old != nil {
		id = old.Subtree
	}
	return a.saveTreeOf(ctx, w.namesIn(dir), id, func(was *repofile.Node) (*repofile.Node, error) { return a.saveEntry(ctx, w, was) })
}

// saveFile adds to a node what needs the open file: attributes, a link's target, and content.
func (a *archiver) saveFile(ctx context.Context, tree fstree.Source, listed *fstree.Entry, node *repofile.Node) error {
	e, content, err := tree.Open(listed)
	if err != nil {
		return err
	}
	defer content.Close()
	if describe(node, e); node.Type != repofile.File {
		return nil
	}
	if err = a.saveContent(ctx, &contentReader{content: content}, node); err == nil && node.Size != listed.Size {
		return errors.New("the file changed during the backup")
	}
	return err
}

// saveContent sets the content and the size of a node.
func (a *archiver) saveContent(ctx context.Context, src io.Reader, node *repofile.Node) error {
	node.Content = []repofile.ID{}
	node.Size = 0
	a.resetChunker()
	pending := a.buffer[:0]
	for scanned, ended := 0, false; !ended || len(pending) > 0; {
		cut := len(pending)
		if scanned < len(pending) {
			if cut = a.chunker.NextSplitPoint(pending[scanned:]); cut < 0 {
				scanned = len(pending)
				continue
			}
			cut += scanned
		} else if !ended {
			n, err := src.Read(pending[len(pending) : len(pending)+readSize])
			if ended = err == io.EOF; err != nil && !ended { // A wrapped EOF is a stream that broke off.
				return err
			}
			pending = pending[:len(pending)+n]
			continue
		}
		if err := a.saveChunk(ctx, pending[:cut], node); err != nil {
			return err
		}
		pending = pending[:copy(pending, pending[cut:])]
		scanned = 0
	}
	return nil
}

// report passes on the bytes of the files that are finished, and of the one that is being read.
func (a *archiver) report(reading int64) {
	if a.progress != nil {
		a.progress(a.Size+reading, a.estimate)
	}
}

func (a *archiver) resetChunker() {
	polynomial := a.index.repo.codec.Config.Polynomial
	if a.chunker == nil {
		a.chunker = chunker.NewBase(polynomial)
		a.buffer = make([]byte, maxChunk+readSize)
	}
	a.chunker.Reset(polynomial, chunker.WithBaseBoundaries(chunker.MinSize, maxChunk))
}

func (a *archiver) saveChunk(ctx context.Context, data []byte, node *repofile.Node) error {
	id := repofile.Hash(data)
	node.Content = append(node.Content, id)
	node.Size += int64(len(data))
	a.report(node.Size)
	return a.saveBlob(ctx, repofile.Blob{ID: id, Type: repofile.Data}, data)
}

func (a *archiver) saveBlob(ctx context.Context, blob repofile.Blob, data []byte) error {
	key := keyOf(blob.Type, blob.ID)
	if _, stored := a.index.find(key); stored {
		return context.Cause(ctx)
	}
	if err := a.index.add(key, place{}); err != nil {
		return err
	}
	return a.packer.add(ctx, blob, data)
}

// parentTree is a position in a tree of the parent snapshot. The zero value has no nodes.
type parentTree struct {
	reader *repofile.TreeReader
	next   *repofile.Node
}

// openParent does without a tree that is missing. One that is there but damaged fails the backup,
// because the new snapshot could come to use it.
func (a *archiver) openParent(ctx context.Context, id repofile.ID) (*parentTree, error) {
	if p, _ := a.index.find(keyOf(repofile.Tree, id)); p.length == 0 {
		return &parentTree{}, nil
	}
	reader, err := a.index.openTree(ctx, id)
	if err != nil {
		return nil, err
	}
	first, err := reader.Next()
	return &parentTree{reader, first}, err
}

func (t *parentTree) seek(name string) *repofile.Node {
	for t.next != nil && string(t.next.Name) < name {
		t.next, _ = t.reader.Next() // Without the rest of the tree, the files are read again.
	}
	if t.next != nil && string(t.next.Name) == name {
		return t.next
	}
	return nil
}

func (t *parentTree) close() {
	if t.reader != nil {
		_ = t.reader.Close()
	}
}
