package restic

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"skep/exec/restic/repofile"
)

// In a restic repository, a snapshot is a tree of directories whose files consist of blobs, and blobs are stored in pack
// files. Snapshots share blobs, so one damaged pack can spoil many of them. This file finds those snapshots, and marks
// each with a note (notes.go), so that a restore can choose another.

// noteIncomplete marks the snapshots that need a blob which is missing from the index, or is corrupt in one of the packs
// bad. It also removes that mark from complete snapshots, but only if the repository awaits no repair: until then the
// index may still list lost blobs.
func (r *Repository) noteIncomplete(ctx context.Context, bad []repofile.ID) error {
	known, err := r.loadNotes(ctx)
	if err != nil {
		return err
	}
	all, err := r.loadSnapshots(ctx)
	if err != nil && !errors.Is(err, ErrDamaged) {
		return err
	}
	x, err := r.loadIndex(ctx)
	if err != nil {
		return err
	}
	defer x.free()
	c := census{index: x, lost: map[place]bool{}, whole: map[repofile.ID]bool{}}
	// A file that cannot be read must not keep the other snapshots from being marked.
	var firstErr error
	for _, pack := range bad {
		firstErr = cmp.Or(firstErr, c.examine(ctx, pack))
	}
	for _, s := range all {
		switch err = c.tree(ctx, s.Tree); {
		case errors.Is(err, ErrDamaged):
			err = r.noteOnce(ctx, known, s.id.String(), incomplete)
		case err == nil && !known.needMending():
			err = r.removeNotes(ctx, known.about(s.id.String(), incomplete))
		}
		if interrupted(ctx, err) {
			return err
		}
		firstErr = cmp.Or(firstErr, err)
	}
	return firstErr
}

// census checks whether all blobs of a tree are available. Apart from the trees themselves, it reads only damaged packs.
type census struct {
	*index
	// lost has the stored copies of blobs that are corrupt.
	lost map[place]bool
	// whole has the trees that were found complete. Snapshots share most of their trees.
	whole map[repofile.ID]bool
}

// examine reads a damaged pack, and records which of its blobs are corrupt. Snapshots that need only its other blobs can
// still be restored.
func (c census) examine(ctx context.Context, id repofile.ID) error {
	number, exists := c.numbers[id]
	if !exists {
		return nil
	}
	data, err := c.repo.loadPack(ctx, c.packs[number])
	if err != nil && !errors.Is(err, ErrDamaged) {
		return err
	}
	for _, f := range c.files {
		if !slices.Contains(f.packs, id) {
			continue
		}
		var document repofile.Index
		if err = c.repo.loadDocument(ctx, f.file, &document); err != nil {
			return err
		}
		for _, pack := range slices.DeleteFunc(document.Packs, func(p repofile.Pack) bool { return p.ID != id }) {
			for _, blob := range pack.Blobs {
				c.lost[placeOf(blob, number)] = c.repo.checkBlob(data, blob) != nil
			}
		}
	}
	return nil
}

// tree returns [ErrDamaged] if a file anywhere below a tree lacks a blob.
func (c census) tree(ctx context.Context, id repofile.ID) error {
	if c.whole[id] {
		return nil
	}
	err := c.each(ctx, id, func(node *repofile.Node) error {
		if node.Type == repofile.Dir {
			return c.tree(ctx, node.Subtree)
		}
		if slices.ContainsFunc(node.Content, c.lacks) {
			return ErrDamaged
		}
		return nil
	})
	c.whole[id] = err == nil
	return err
}

// lacks reports whether the repository has no intact copy of a data blob.
func (c census) lacks(id repofile.ID) bool {
	for p := range c.places(keyOf(repofile.Data, id)) {
		if !c.lost[p] {
			return false
		}
	}
	return true
}
