package restic

import (
	"context"
	"sync"

	"golang.org/x/sync/errgroup"

	"skep/exec/restic/repofile"
)

const (
	// packSize is half of restic's, because a pack is kept for as long as one of its blobs is used.
	packSize     = 8 << 20
	maxPackBlobs = 8192
	// indexBlobs is the number of blobs from which an index file is written.
	indexBlobs = 16384
	// indexPacks bounds the work that an interrupted backup loses.
	indexPacks  = 128
	compressors = 2
	uploads     = 2
)

// packer compresses, encrypts and stores blobs while its caller reads the next ones. Its memory
// is bounded by the buffers that circulate in its two channels.
type packer struct {
	repo        *Repository
	group       *errgroup.Group
	jobs        chan job
	compressing sync.WaitGroup
	blobBuffers chan []byte
	packBuffers chan []byte

	// filling guards open, which has the pack that is being filled for each type.
	filling sync.Mutex
	open    map[repofile.BlobType]*openPack

	// indexing guards the rest.
	indexing  sync.Mutex
	unindexed []repofile.Pack
	blobs     int
	added     int64
}

type job struct {
	blob repofile.Blob
	data []byte
}

type openPack struct {
	data  []byte
	blobs []repofile.Blob
}

// pack runs produce, and returns the bytes that it has added once they are stored and indexed.
func (r *Repository) pack(ctx context.Context, produce func(context.Context, *packer) error) (int64, error) {
	group, running := errgroup.WithContext(ctx)
	p := &packer{
		repo: r, group: group, jobs: make(chan job, compressors), open: map[repofile.BlobType]*openPack{},
		blobBuffers: emptyBuffers(compressors + 1), packBuffers: emptyBuffers(uploads + 2),
	}
	p.compressing.Add(compressors)
	for range compressors {
		group.Go(func() error { return p.compress(running) })
	}
	group.Go(func() error {
		if err := produce(running, p); err != nil {
			return err
		}
		p.finish(running)
		return context.Cause(running)
	})
	if err := group.Wait(); err != nil {
		p.abandonPacks(ctx)
		return 0, err
	}
	err := p.writeIndex(ctx)
	return p.added, err
}

func emptyBuffers(n int) chan []byte {
	buffers := make(chan []byte, n)
	for range n {
		buffers <- nil
	}
	return buffers
}

func take(ctx context.Context, buffers chan []byte) ([]byte, error) {
	select {
	case buffer := <-buffers:
		return buffer[:0], nil
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

// add copies data, which is compressed already if the blob says so.
func (p *packer) add(ctx context.Context, blob repofile.Blob, data []byte) error {
	buffer, err := take(ctx, p.blobBuffers)
	if err != nil {
		return err
	}
	select {
	case p.jobs <- job{blob, append(buffer, data...)}:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (p *packer) compress(ctx context.Context) error {
	defer p.compressing.Done()
	var packed []byte
	for {
		var j job
		select {
		case j = <-p.jobs:
		case <-ctx.Done():
		}
		if j.data == nil {
			return context.Cause(ctx)
		}
		data := j.data
		if p.repo.codec.Compresses() && j.blob.Uncompressed == 0 {
			if packed = p.repo.codec.Compress(packed[:0], data); len(packed) < len(data) {
				j.blob.Uncompressed = uint32(len(data))
				data = packed
			}
		}
		if err := p.place(ctx, j.blob, data); err != nil {
			return err
		}
		p.blobBuffers <- j.data
	}
}

func (p *packer) place(ctx context.Context, blob repofile.Blob, data []byte) error {
	p.filling.Lock()
	defer p.filling.Unlock()
	limit := packSize
	if blob.Type == repofile.Tree {
		limit = treeWindow
	}
	blob.Length = uint32(len(data) + repofile.Overhead)
	pack := p.open[blob.Type]
	if pack != nil && (len(pack.data)+int(blob.Length) > limit || len(pack.blobs) == maxPackBlobs) {
		p.send(ctx, blob.Type)
		pack = nil
	}
	if pack == nil {
		buffer, err := take(ctx, p.packBuffers)
		if err != nil {
			return err
		}
		if cap(buffer) < limit {
			buffer = make([]byte, 0, limit+maxPackBlobs*48) // with room for the header
		}
		pack = &openPack{data: buffer}
		p.open[blob.Type] = pack
	}
	blob.Offset = uint32(len(pack.data))
	pack.data = p.repo.codec.Seal(pack.data, data)
	pack.blobs = append(pack.blobs, blob)
	return nil
}

func (p *packer) finish(ctx context.Context) {
	close(p.jobs)
	p.compressing.Wait()
	for kind := range p.open {
		p.send(ctx, kind)
	}
}

func (p *packer) send(ctx context.Context, kind repofile.BlobType) {
	pack := p.open[kind]
	delete(p.open, kind)
	p.group.Go(func() error {
		data := p.repo.codec.AppendHeader(pack.data, pack.blobs)
		id := repofile.Hash(data)
		if err := p.repo.store.Save(ctx, packPath(id), data); err != nil {
			return err
		}
		err := p.stored(ctx, repofile.Pack{ID: id, Blobs: pack.blobs}, len(data))
		p.packBuffers <- data
		return err
	})
}

func (p *packer) stored(ctx context.Context, pack repofile.Pack, size int) error {
	p.indexing.Lock()
	defer p.indexing.Unlock()
	p.unindexed = append(p.unindexed, pack)
	p.blobs += len(pack.Blobs)
	p.added += int64(size)
	if p.blobs < indexBlobs && len(p.unindexed) < indexPacks {
		return nil
	}
	return p.writeIndex(ctx)
}

// writeIndex forgets the packs even if it fails, since the file may have arrived all the same.
func (p *packer) writeIndex(ctx context.Context) error {
	if len(p.unindexed) == 0 {
		return nil
	}
	_, err := p.repo.saveDocument(ctx, indexDir, repofile.Index{Packs: p.unindexed})
	p.unindexed = nil
	p.blobs = 0
	return err
}

// abandonPacks removes the packs that no index can name, so that failures do not fill the target.
func (p *packer) abandonPacks(ctx context.Context) {
	var paths []string
	for _, pack := range p.unindexed {
		paths = append(paths, packPath(pack.ID))
	}
	p.repo.discard(ctx, paths...)
}
