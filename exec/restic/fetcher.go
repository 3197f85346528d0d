package restic

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"golang.org/x/sync/errgroup"

	"skep/exec/restic/repofile"
)

const (
	batchBytes = 12 << 20
	// batchSteps also bounds the files that a restore has open, for two batches.
	batchSteps = 512
	// maxGap is the most bytes between two blobs that are read to save a request.
	maxGap  = 32 << 10
	maxSpan = 4 << 20
)

// fetcher runs steps in order, in batches. It reads the data blobs of a batch with few requests,
// while the steps of the batch before run and those of the next are queued.
type fetcher struct {
	index  *index
	steps  []func() error
	wanted map[repofile.ID]*wantedBlob
	bytes  int64
	// waiting are the steps of the batch before, whose blobs are loading.
	waiting []func() error
	loading errgroup.Group
}

type wantedBlob struct {
	repofile.Blob
	pack  uint32
	plain []byte
}

func (w *wantedBlob) end() int64 { return int64(w.Offset) + int64(w.Length) }

// fetch calls use with a fetcher. Nothing is loading when it returns, so the index may then be freed.
func (x *index) fetch(ctx context.Context, use func(context.Context, *fetcher) error) error {
	ctx, cancel := context.WithCancel(ctx)
	f := &fetcher{index: x, wanted: map[repofile.ID]*wantedBlob{}}
	err := use(ctx, f)
	cancel()
	_ = f.loading.Wait() // A batch is left only if use has failed.
	return err
}

// then queues a step.
func (f *fetcher) then(ctx context.Context, step func() error) error {
	f.steps = append(f.steps, step)
	if len(f.steps) < batchSteps && f.bytes < batchBytes {
		return nil
	}
	return f.turn(ctx)
}

// content queues a step for each blob of a file, and checks the file's size.
func (f *fetcher) content(ctx context.Context, node *repofile.Node, use func(data []byte, offset int64) error) error {
	var offset int64
	for _, id := range node.Content {
		w, err := f.want(id)
		if err != nil {
			return err
		}
		err = f.then(ctx, func() error {
			start := offset
			offset += int64(len(w.plain))
			return use(w.plain, start)
		})
		if err != nil {
			return err
		}
	}
	return f.then(ctx, func() error {
		if offset != node.Size {
			return repofile.Damaged("%q has %d bytes instead of %d", node.Name, offset, node.Size)
		}
		return nil
	})
}

func (f *fetcher) want(id repofile.ID) (*wantedBlob, error) {
	if f.wanted[id] == nil {
		blob, pack, err := f.index.locate(repofile.Data, id)
		if err != nil {
			return nil, err
		}
		f.wanted[id] = &wantedBlob{Blob: blob, pack: pack}
		f.bytes += int64(max(blob.Length, blob.Uncompressed))
	}
	return f.wanted[id], nil
}

// flush runs all steps that are queued.
func (f *fetcher) flush(ctx context.Context) error {
	if err := f.turn(ctx); err != nil {
		return err
	}
	return f.turn(ctx)
}

// turn starts to load the present batch, runs the one before, and begins the next.
func (f *fetcher) turn(ctx context.Context) error {
	if err := f.loading.Wait(); err != nil {
		return err
	}
	loaded, blobs := f.waiting, slices.Collect(maps.Values(f.wanted))
	f.waiting, f.steps, f.bytes = f.steps, nil, 0
	clear(f.wanted)
	f.loading.Go(func() error { return f.load(ctx, blobs) })
	for _, step := range loaded {
		// A restore is cancelled to keep the disk from filling up, and a batch of repeated blobs writes far more than it reads.
		if err := context.Cause(ctx); err != nil {
			return err
		}
		if err := step(); err != nil {
			return err
		}
	}
	return context.Cause(ctx)
}

func (f *fetcher) load(ctx context.Context, blobs []*wantedBlob) error {
	group, running := errgroup.WithContext(ctx)
	group.SetLimit(readers)
	for _, span := range spans(blobs) {
		group.Go(func() error {
			return f.index.loadSpan(running, span, func(w *wantedBlob, plain []byte) { w.plain = plain })
		})
	}
	return group.Wait()
}

// spans groups blobs that are close together in a pack.
func spans(blobs []*wantedBlob) (groups [][]*wantedBlob) {
	slices.SortFunc(blobs, func(a, b *wantedBlob) int {
		return cmp.Or(cmp.Compare(a.pack, b.pack), cmp.Compare(a.Offset, b.Offset))
	})
	for len(blobs) > 0 {
		n := 1
		for ; n < len(blobs) && blobs[n].pack == blobs[0].pack; n++ {
			gap := int64(blobs[n].Offset) - blobs[n-1].end()
			if gap < 0 || gap > maxGap || blobs[n].end()-int64(blobs[0].Offset) > maxSpan {
				break
			}
		}
		groups = append(groups, blobs[:n])
		blobs = blobs[n:]
	}
	return groups
}
