package restic

import (
	"context"
	"encoding/binary"
	"errors"
	"math/rand/v2"

	"skep/exec/restic/repofile"
)

// CheckPack reads one random pack back, and verifies each of its blobs. It also fails if the file
// of a snapshot or of the index is damaged, or if the index names a pack that is missing. After
// [ErrDamaged] the next backup mends the repository.
func (r *Repository) CheckPack(ctx context.Context) error {
	return r.remember(ctx, r.locked(ctx, false, r.checkSample))
}

func (r *Repository) checkSample(ctx context.Context) error {
	all, err := r.loadSnapshots(ctx)
	if err != nil {
		return err
	}
	x, err := r.loadIndex(ctx)
	if err != nil {
		return err
	}
	defer x.free()
	var packs []repofile.ID
	for _, f := range x.files {
		packs = append(packs, f.packs...)
	}
	var sample repofile.ID
	damage := x.damage
	if damage == nil && len(packs) > 0 {
		sample = packs[rand.IntN(len(packs))]
		damage = r.checkPack(ctx, x.packs[x.numbers[sample]])
	}
	if !errors.Is(damage, ErrDamaged) {
		return damage
	}
	return errors.Join(damage, r.noteIncomplete(ctx, x, all, sample))
}

func (r *Repository) checkPack(ctx context.Context, pack file) error {
	data, err := r.loadPack(ctx, pack)
	if err != nil {
		return err
	}
	blobs, whole := r.headerOf(data)
	if !whole || repofile.Hash(data) != pack.id {
		return repofile.Damaged("the pack %s has changed", pack.id.Short())
	}
	for _, blob := range blobs {
		plain, damage := r.codec.StreamBlob(blob, sealedIn(data, blob))
		if damage != nil {
			return damage
		}
		_ = plain.Close()
	}
	return nil
}

// loadPack returns the bytes of a pack, unverified.
func (r *Repository) loadPack(ctx context.Context, pack file) ([]byte, error) {
	if pack.Size == 0 {
		return nil, nil
	}
	return r.loadRange(ctx, pack.id, 0, pack.Size)
}

// headerOf returns the blobs that the end of a pack lists, or false if that is damaged.
func (r *Repository) headerOf(pack []byte) ([]repofile.Blob, bool) {
	end := int64(len(pack)) - repofile.FooterSize
	if end < 0 {
		return nil, false
	}
	length := int64(binary.LittleEndian.Uint32(pack[end:]))
	if length > end {
		return nil, false
	}
	return r.codec.OpenHeader(pack[end-length : end])
}

// sealedIn returns the bytes of a blob, or nil if its pack is too short.
func sealedIn(pack []byte, blob repofile.Blob) []byte {
	if int64(blob.Offset)+int64(blob.Length) > int64(len(pack)) {
		return nil
	}
	return pack[blob.Offset:][:blob.Length]
}

// noteIncomplete notes which snapshots need a blob that is missing, or that is in the pack bad.
// Without such a pack, the index is taken to be right, and the others lose that note.
func (r *Repository) noteIncomplete(ctx context.Context, x *index, all []snapshotFile, bad repofile.ID) error {
	known, err := r.loadNotes(ctx)
	if err != nil {
		return err
	}
	c := census{index: x, bad: bad, whole: map[repofile.ID]bool{}}
	for _, s := range all {
		switch err = c.tree(ctx, s.Tree); {
		case errors.Is(err, ErrDamaged):
			err = r.noteOnce(ctx, known, s.id.String(), incomplete)
		case err == nil && bad == repofile.ID{} && !known.needMending():
			err = r.removeNotes(ctx, known.about(s.id.String(), incomplete))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// census finds out whether the blobs of trees are there. It reads no data.
type census struct {
	*index
	bad   repofile.ID
	whole map[repofile.ID]bool
}

func (c census) tree(ctx context.Context, id repofile.ID) error {
	if c.whole[id] {
		return nil
	}
	if err := c.blob(repofile.Tree, id); err != nil {
		return err
	}
	err := c.each(ctx, id, func(node *repofile.Node) error {
		if node.Type == repofile.Dir {
			return c.tree(ctx, node.Subtree)
		}
		for _, blob := range node.Content {
			if missing := c.blob(repofile.Data, blob); missing != nil {
				return missing
			}
		}
		return nil
	})
	c.whole[id] = err == nil
	return err
}

func (c census) blob(kind repofile.BlobType, id repofile.ID) error {
	_, pack, err := c.locate(kind, id)
	if err == nil && c.packs[pack].id == c.bad {
		return ErrDamaged
	}
	return err
}
