package restic

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"skep/exec/restic/backend"
	"skep/exec/restic/repofile"
)

// smallIndexSize is the size in bytes up to which an index file is merged with others.
const smallIndexSize = 64 << 10

// prune removes snapshots, then the entries of unused packs from the index, and then those packs.
// It needs the exclusive lock.
func (r *Repository) prune(ctx context.Context, kept, gone []snapshotFile) error {
	x, err := r.loadIndex(ctx)
	if err != nil {
		return err
	}
	defer x.free()
	used, err := x.usedBy(ctx, kept)
	if err != nil {
		return err
	}
	if err = r.removeSnapshots(ctx, gone); err != nil {
		return err
	}
	switch err = r.rewriteIndex(ctx, x.files, used); {
	case err == nil:
		return r.removePacks(ctx, x, used)
	case !errors.Is(err, backend.ErrFull):
		return err
	}
	// The new index needs the room of the packs. If we stop between the two, the index names packs that
	// are missing. No snapshot needs those, and the next backup mends the index.
	if err = r.removePacks(ctx, x, used); err != nil {
		return err
	}
	return r.rewriteRest(ctx, used)
}

// rewriteRest is rewriteIndex after an attempt that has replaced some of the files.
func (r *Repository) rewriteRest(ctx context.Context, used map[repofile.ID]bool) error {
	x, err := r.loadIndex(ctx)
	if err != nil {
		return err
	}
	defer x.free()
	return r.rewriteIndex(ctx, x.files, used)
}

func (r *Repository) removeSnapshots(ctx context.Context, gone []snapshotFile) error {
	for _, s := range gone {
		if err := r.store.Remove(ctx, s.Path); err != nil {
			return err
		}
	}
	return nil
}

// usedBy returns the packs that some snapshots use. It fails if one of them is not whole.
func (x *index) usedBy(ctx context.Context, kept []snapshotFile) (map[repofile.ID]bool, error) {
	if x.damage != nil {
		return nil, x.damage
	}
	m := marker{index: x, used: map[repofile.ID]bool{}, seen: map[repofile.ID]bool{}}
	// A tree is visited once, so the snapshots in which nothing may be missing come first.
	for _, m.lenient = range []bool{false, true} {
		for _, s := range kept {
			if s.Damaged != m.lenient {
				continue
			}
			if err := m.markTree(ctx, s.Tree); err != nil {
				return nil, err
			}
		}
	}
	// A damaged snapshot may need a pack that a user has put back, and that no index file lists until the next repair.
	if slices.ContainsFunc(kept, func(s snapshotFile) bool { return s.Damaged }) {
		maps.Copy(m.used, x.strays())
	}
	return m.used, nil
}

// strays returns the packs that no index file lists.
func (x *index) strays() map[repofile.ID]bool {
	strays := map[repofile.ID]bool{}
	for _, pack := range x.packs {
		strays[pack.id] = true
	}
	for _, f := range x.files {
		for _, id := range f.packs {
			delete(strays, id)
		}
	}
	return strays
}

// marker finds the packs that trees use.
type marker struct {
	*index
	used, seen map[repofile.ID]bool
	// lenient is set for a snapshot that is known to have lost blobs. What is left of it is kept.
	lenient bool
}

func (m marker) markTree(ctx context.Context, id repofile.ID) error {
	if m.seen[id] {
		return nil
	}
	m.seen[id] = true
	if _, found := m.find(keyOf(repofile.Tree, id)); !found && m.lenient {
		return nil
	}
	if err := m.mark(repofile.Tree, id); err != nil {
		return err
	}
	return m.each(ctx, id, func(node *repofile.Node) error {
		for _, blob := range node.Content {
			if err := m.mark(repofile.Data, blob); err != nil && !m.lenient {
				return err
			}
		}
		if node.Type == repofile.Dir {
			return m.markTree(ctx, node.Subtree)
		}
		return nil
	})
}

// mark keeps every copy of a blob, since none of them has been read.
func (m marker) mark(kind repofile.BlobType, id repofile.ID) error {
	for p := range m.places(keyOf(kind, id)) {
		m.used[m.packs[p.pack].id] = true
	}
	_, _, err := m.locate(kind, id)
	return err
}

// rewriteIndex replaces the files that are small or name an unused pack.
func (r *Repository) rewriteIndex(ctx context.Context, files []indexFile, used map[repofile.ID]bool) error {
	written := map[repofile.ID]bool{}
	var batch []file
	blobs := 0
	for _, f := range files {
		if f.Size > smallIndexSize && !slices.ContainsFunc(f.packs, func(id repofile.ID) bool { return !used[id] }) {
			continue
		}
		batch = append(batch, f.file)
		if blobs += f.blobs; blobs >= indexBlobs {
			if err := r.mergeIndexes(ctx, batch, used, written); err != nil {
				return err
			}
			batch = nil
			blobs = 0
		}
	}
	return r.mergeIndexes(ctx, batch, used, written)
}

// mergeIndexes writes one file for the used packs of several, and then removes those.
func (r *Repository) mergeIndexes(ctx context.Context, files []file, used, written map[repofile.ID]bool) error {
	var merged repofile.Index
	for _, f := range files {
		var document repofile.Index
		if err := r.loadDocument(ctx, f, &document); err != nil {
			return err
		}
		for _, pack := range document.Packs {
			if used[pack.ID] && !written[pack.ID] {
				written[pack.ID] = true
				merged.Packs = append(merged.Packs, pack)
			}
		}
	}
	if len(merged.Packs) > 0 {
		if _, err := r.saveDocument(ctx, indexDir, merged); err != nil {
			return err
		}
	}
	for _, f := range files {
		if err := r.store.Remove(ctx, f.Path); err != nil {
			return err
		}
	}
	return nil
}

// removePacks also removes what interrupted backups have left.
func (r *Repository) removePacks(ctx context.Context, x *index, used map[repofile.ID]bool) error {
	for _, pack := range x.packs {
		if !used[pack.id] {
			if err := r.store.Remove(ctx, pack.Path); err != nil {
				return err
			}
		}
	}
	rest, err := r.store.List(ctx, dataDir)
	for _, f := range rest {
		if strings.Contains(f.Path, backend.TempMark) {
			r.discard(ctx, f.Path)
		}
	}
	return err
}
