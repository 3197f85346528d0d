package restic

import (
	"context"
	"encoding/binary"
	"math/rand/v2"

	"skep/exec/restic/repofile"
)

// CheckPack reads one random pack back, and verifies each of its blobs. It also fails if the file
// of a snapshot or of the index is damaged, or if the index names a pack that is missing.
func (r *Repository) CheckPack(ctx context.Context) error {
	return r.locked(ctx, false, func(held context.Context) error {
		if _, err := r.loadSnapshots(held); err != nil {
			return err
		}
		x, err := r.loadIndex(held)
		if err != nil {
			return err
		}
		x.free()
		var packs []repofile.ID
		for _, f := range x.files {
			packs = append(packs, f.packs...)
		}
		if x.damage != nil || len(packs) == 0 {
			return x.damage
		}
		return r.checkPack(held, x.packs[x.numbers[packs[rand.IntN(len(packs))]]])
	})
}

func (r *Repository) checkPack(ctx context.Context, pack file) error {
	blobs, err := r.loadHeader(ctx, pack)
	if err != nil {
		return err
	}
	for _, span := range spans(blobs) {
		start := span[0].Offset
		data, failed := r.loadRange(ctx, pack.id, int64(start), span[len(span)-1].end()-int64(start))
		if failed != nil {
			return failed
		}
		for _, w := range span {
			plain, damage := r.codec.StreamBlob(w.Blob, data[w.Offset-start:][:w.Length])
			if damage != nil {
				return damage
			}
			_ = plain.Close()
		}
	}
	return nil
}

func (r *Repository) loadHeader(ctx context.Context, pack file) ([]*wantedBlob, error) {
	damage := repofile.Damaged("the header of the pack %s has changed", pack.id.Short())
	end := pack.Size - repofile.FooterSize
	footer, err := r.loadRange(ctx, pack.id, max(end, 0), repofile.FooterSize)
	if err != nil {
		return nil, err
	}
	length := int64(binary.LittleEndian.Uint32(footer))
	if length > end {
		return nil, damage
	}
	sealed, err := r.loadRange(ctx, pack.id, end-length, length)
	if err != nil {
		return nil, err
	}
	blobs, ok := r.codec.OpenHeader(sealed)
	if !ok {
		return nil, damage
	}
	wanted := make([]*wantedBlob, len(blobs))
	for i, blob := range blobs {
		wanted[i] = &wantedBlob{Blob: blob}
	}
	return wanted, nil
}
