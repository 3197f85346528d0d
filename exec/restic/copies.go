package restic

import (
	"context"
	"errors"

	"skep/exec/restic/backend"
	"skep/exec/restic/repofile"
)

// File data is stored as blobs, many of them in one pack file. If a pack is damaged and cannot be taken out of the
// index, a later backup stores its blobs a second time. A reader must then try each copy of a blob. This file does that,
// and reports which packs have failed.

// packError is an [ErrDamaged] with the packs in which it was found.
type packError struct {
	error
	packs []repofile.ID
}

func (e packError) Unwrap() error { return e.error }

// inPacks adds packs to an error that reports damage.
func inPacks(err error, packs ...repofile.ID) error {
	if !errors.Is(err, ErrDamaged) {
		return err
	}
	return packError{error: err, packs: packs}
}

// interrupted reports whether err is a cancellation or an outage of the target. Every further call would fail too, so
// there is no point in trying another file.
func interrupted(ctx context.Context, err error) bool {
	return err != nil && (ctx.Err() != nil || errors.Is(err, backend.ErrAway))
}

// loadSpan reads blobs that are close together in one pack with a single request, and passes each to use after
// decrypting and verifying it. It may be called concurrently.
func (x *index) loadSpan(ctx context.Context, span []*wantedBlob, use func(w *wantedBlob, plain []byte)) error {
	start := span[0].Offset
	data, loadErr := x.repo.loadRange(ctx, x.packs[span[0].pack].id, int64(start), span[len(span)-1].end()-int64(start))
	for _, w := range span {
		open := func(blob repofile.Blob, sealed []byte) error {
			plain, err := x.repo.codec.OpenBlob(blob, sealed)
			if err == nil {
				use(w, plain)
			}
			return err
		}
		err := loadErr // if the whole read has failed, each blob may still have another copy
		if err == nil {
			err = open(w.Blob, data[w.Offset-start:][:w.Length])
		}
		if err = x.tryOthers(ctx, w.Blob, w.pack, err, open); err != nil {
			return err
		}
	}
	return nil
}

// tryOthers is given the result of reading a blob from a pack, as failure. If that is an error, it calls open for the
// blob's copies in other packs until one works. If none does, it returns failure with the packs that it tried.
func (x *index) tryOthers(ctx context.Context, blob repofile.Blob, pack uint32, failure error, open func(repofile.Blob, []byte) error) error {
	if failure == nil || interrupted(ctx, failure) {
		return failure
	}
	tried := []repofile.ID{x.packs[pack].id}
	for p := range x.places(keyOf(blob.Type, blob.ID)) {
		if p.pack == pack || p.length == 0 {
			continue
		}
		sealed, err := x.repo.loadRange(ctx, x.packs[p.pack].id, int64(p.offset), int64(p.length))
		if err == nil {
			err = open(p.blob(blob.Type, blob.ID), sealed)
		}
		if err == nil || interrupted(ctx, err) {
			return err
		}
		tried = append(tried, x.packs[p.pack].id)
	}
	return inPacks(failure, tried...)
}
