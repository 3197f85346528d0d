package restic

import (
	"context"

	"golang.org/x/sync/errgroup"

	"skep/exec/restic/repofile"
)

// readers is how many packs or files are verified at a time.
const readers = 4

// ReadBack verifies a snapshot by downloading and checking all data that a restore would need, without writing any
// files. id is as for Find. pace, which may be nil, limits the rate: it is called with the size of each read before that
// read, and may block.
func (r *Repository) ReadBack(ctx context.Context, id string, pace func(bytes int64)) (read Snapshot, err error) {
	err = r.read(ctx, id, func(held context.Context, f *fetcher, s Snapshot, top *repofile.Node) error {
		read = s
		group, running := errgroup.WithContext(held)
		group.SetLimit(readers)
		b := &readBack{index: f.index, group: group, pace: pace, seen: map[blobKey]bool{}}
		err := b.node(running, top)
		if err == nil {
			b.flush(running)
		}
		// A failed read cancels the walk, so its error comes first.
		if readErr := group.Wait(); readErr != nil {
			return readErr
		}
		return err
	})
	return read, err
}

// readBack walks a snapshot's tree, and collects the blobs (chunks of files) that it refers to. It reads them in
// batches, so that neighbours in a pack file need only one request.
type readBack struct {
	*index
	group *errgroup.Group
	pace  func(bytes int64)
	seen  map[blobKey]bool // files share blobs, and each is read once
	batch []*wantedBlob
	bytes int64 // the stored size of batch
}

func (b *readBack) node(ctx context.Context, node *repofile.Node) error {
	if node.Type == repofile.Dir {
		return b.each(ctx, node.Subtree, func(child *repofile.Node) error {
			if err := checkName(string(child.Name)); err != nil {
				return err
			}
			return b.node(ctx, child)
		})
	}
	var size int64
	for _, id := range node.Content {
		blob, pack, err := b.locate(repofile.Data, id)
		if err != nil {
			return err
		}
		size += plainLength(blob)
		b.want(ctx, &wantedBlob{Blob: blob, pack: pack})
	}
	if node.Type == repofile.File && size != node.Size {
		return repofile.Damaged("%q has %d bytes instead of %d", node.Name, size, node.Size)
	}
	return nil
}

// plainLength returns the length of a blob after decryption and decompression.
func plainLength(blob repofile.Blob) int64 {
	if blob.Uncompressed > 0 {
		return int64(blob.Uncompressed)
	}
	return int64(blob.Length) - repofile.Overhead
}

// want adds a blob to the batch, and flushes a batch that is full.
func (b *readBack) want(ctx context.Context, w *wantedBlob) {
	key := keyOf(repofile.Data, w.ID)
	if b.seen[key] {
		return
	}
	b.seen[key] = true
	b.batch = append(b.batch, w)
	b.bytes += int64(w.Length)
	if b.bytes >= 4*packSize || len(b.batch) >= indexBlobs {
		b.flush(ctx)
	}
}

// flush starts the reads of the batch. Reading a blob verifies it, so the data itself is discarded.
func (b *readBack) flush(ctx context.Context) {
	for _, span := range spans(b.batch) {
		if b.pace != nil {
			b.pace(span[len(span)-1].end() - int64(span[0].Offset))
		}
		b.group.Go(func() error {
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
			return b.loadSpan(ctx, span, func(*wantedBlob, []byte) {})
		})
	}
	b.batch = nil
	b.bytes = 0
}
