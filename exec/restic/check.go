package restic

import (
	"context"
	"encoding/binary"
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
	if _, err := r.loadSnapshots(ctx); err != nil {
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
	if x.damage != nil || len(packs) == 0 {
		return x.damage
	}
	sample := packs[rand.IntN(len(packs))]
	return inPacks(r.checkPack(ctx, x.packs[x.numbers[sample]]), sample)
}

func (r *Repository) checkPack(ctx context.Context, pack file) error {
	data, err := r.loadPack(ctx, pack)
	if err != nil {
		return err
	}
	blobs, whole := r.headerOf(data)
	if !whole || repofile.Hash(data) != pack.id {
		return repofile.Damaged("the pack file %s is corrupt", pack.id.Short())
	}
	for _, blob := range blobs {
		if err = r.checkBlob(data, blob); err != nil {
			return err
		}
	}
	return nil
}

func (r *Repository) checkBlob(pack []byte, blob repofile.Blob) error {
	plain, err := r.codec.StreamBlob(blob, sealedIn(pack, blob))
	if err != nil {
		return err
	}
	return plain.Close()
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
