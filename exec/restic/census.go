package restic

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"skep/exec/restic/repofile"
)

// noteIncomplete notes which snapshots need a blob that is missing, or that has changed in one of the
// packs bad. If the repository needs no mending, the index is right, and the others lose that note.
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
	var first error
	for _, pack := range bad {
		first = cmp.Or(first, c.examine(ctx, pack))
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
		first = cmp.Or(first, err)
	}
	return first
}

// census finds out whether the blobs of trees are there. It reads no data but that of damaged packs.
type census struct {
	*index
	lost  map[place]bool
	whole map[repofile.ID]bool
}

// examine finds the blobs that a pack has lost. Snapshots that need only its others can be restored.
func (c census) examine(ctx context.Context, id repofile.ID) error {
	n, exists := c.numbers[id]
	if !exists {
		return nil
	}
	data, err := c.repo.loadPack(ctx, c.packs[n])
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
				c.lost[placeOf(blob, n)] = c.repo.checkBlob(data, blob) != nil
			}
		}
	}
	return nil
}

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

func (c census) lacks(id repofile.ID) bool {
	for p := range c.places(keyOf(repofile.Data, id)) {
		if !c.lost[p] {
			return false
		}
	}
	return true
}
