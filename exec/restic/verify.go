package restic

import (
	"context"

	"golang.org/x/sync/errgroup"

	"skep/exec/restic/repofile"
)

// readers is how many packs or files are verified at a time.
const readers = 4

// ReadBack reads all that a restore of a snapshot would, verifies it, and writes nothing. id is as
// for Find. pace may be nil. It is called before each read with its bytes, and may wait.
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
		if err := group.Wait(); err != nil {
			return err
		}
		return err
	})
	return read, err
}

// readBack walks a tree, and has its blobs read in batches meanwhile.
type readBack struct {
	*index
	group *errgroup.Group
	pace  func(bytes int64)
	seen  map[blobKey]bool
	batch []*wantedBlob
	bytes int64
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
		return repofile.Damaged("%q has %d bytes in place of %d", node.Name, size, node.Size)
	}
	return nil
}

func plainLength(blob repofile.Blob) int64 {
	if blob.Uncompressed > 0 {
		return int64(blob.Uncompressed)
	}
	return int64(blob.Length) - repofile.Overhead
}

func (b *readBack) want(ctx context.Context, w *wantedBlob) {
	key := keyOf(repofile.Data, w.ID)
	if b.seen[key] {
		return
	}
	b.seen[key] = true
	b.batch = append(b.batch, w)
	if b.bytes += int64(w.Length); b.bytes >= 4*packSize || len(b.batch) >= indexBlobs {
		b.flush(ctx)
	}
}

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
