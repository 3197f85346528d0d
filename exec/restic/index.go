package restic

import (
	"context"
	"errors"
	"io"
	"slices"

	"skep/exec/restic/repofile"
)

const (
	// treeWindow is the size of our packs of trees, and of the pieces in which such packs are read.
	treeWindow    = 1 << 20
	cachedWindows = 8
)

// index finds and reads blobs. Only lookups and loadSpan may run concurrently.
//
// It leaves out the blobs of packs that are missing or too short, and those of damaged index
// files. A backup therefore stores them again, and does not depend on what is lost.
type index struct {
	*table
	repo  *Repository
	packs []file
	// numbers has the position of each pack in packs, which has all that exist.
	numbers map[repofile.ID]uint32
	files   []indexFile
	// only has the packs whose blobs are used, or is nil for all.
	only map[repofile.ID]bool
	// damage is the first fault that was left out.
	damage  error
	windows []packWindow
}

type indexFile struct {
	file
	packs []repofile.ID
	blobs int
}

type packWindow struct {
	pack, offset uint32
	data         []byte
}

// loadIndex must follow the listing of the snapshots that it is to serve.
func (r *Repository) loadIndex(ctx context.Context) (*index, error) { return r.loadIndexOf(ctx, nil) }

// loadIndexOf leaves out the blobs of all packs but some, unless only is nil.
func (r *Repository) loadIndexOf(ctx context.Context, only map[repofile.ID]bool) (*index, error) {
	files, err := r.list(ctx, indexDir)
	if err != nil {
		return nil, err
	}
	x := &index{table: newTable(), repo: r, only: only, numbers: map[repofile.ID]uint32{}}
	if x.packs, err = r.list(ctx, dataDir); err != nil {
		return nil, err
	}
	for n, pack := range x.packs {
		x.numbers[pack.id] = uint32(n)
	}
	for _, f := range files {
		if err = x.read(ctx, f); errors.Is(err, ErrDamaged) {
			x.note(err)
		} else if err != nil {
			x.free()
			return nil, err
		}
	}
	return x, nil
}

func (x *index) note(damage error) {
	if x.damage == nil {
		x.damage = damage
	}
}

func (x *index) read(ctx context.Context, f file) error {
	var document repofile.Index
	if err := x.repo.loadDocument(ctx, f, &document); err != nil {
		return err
	}
	read := indexFile{file: f}
	for _, pack := range document.Packs {
		read.packs = append(read.packs, pack.ID)
		read.blobs += len(pack.Blobs)
		if err := x.addPack(pack); err != nil {
			return err
		}
	}
	x.files = append(x.files, read)
	return nil
}

func (x *index) addPack(pack repofile.Pack) error {
	if x.only != nil && !x.only[pack.ID] {
		return nil
	}
	n, exists := x.numbers[pack.ID]
	beyond := func(b repofile.Blob) bool { return int64(b.Offset)+int64(b.Length) > x.packs[n].Size }
	if !exists || slices.ContainsFunc(pack.Blobs, beyond) {
		x.note(repofile.Damaged("the pack file %s is missing or too short", pack.ID.Short()))
		return nil
	}
	for _, b := range pack.Blobs {
		if err := x.add(keyOf(b.Type, b.ID), placeOf(b, n)); err != nil {
			return err
		}
	}
	return nil
}

// locate returns a blob and the position of its pack.
func (x *index) locate(kind repofile.BlobType, id repofile.ID) (repofile.Blob, uint32, error) {
	p, found := x.find(keyOf(kind, id))
	if !found || p.length == 0 { // A running backup adds its blobs without a place.
		return repofile.Blob{}, 0, repofile.Damaged("the %s blob %s is missing", kind, id.Short())
	}
	return p.blob(kind, id), p.pack, nil
}

func (x *index) openTree(ctx context.Context, id repofile.ID) (*repofile.TreeReader, error) {
	blob, pack, err := x.locate(repofile.Tree, id)
	if err != nil {
		return nil, err
	}
	var plain io.ReadCloser
	open := func(b repofile.Blob, sealed []byte) (err error) {
		plain, err = x.repo.codec.StreamBlob(b, sealed)
		return err
	}
	sealed, err := x.loadWithNeighbours(ctx, pack, blob)
	if err == nil {
		err = open(blob, sealed)
	}
	if err = x.tryOthers(ctx, blob, pack, err, open); err != nil {
		return nil, err
	}
	return repofile.NewTreeReader(plain), nil
}

// loadWithNeighbours saves a request for each directory.
func (x *index) loadWithNeighbours(ctx context.Context, pack uint32, blob repofile.Blob) ([]byte, error) {
	within := blob.Offset % treeWindow
	if int64(within)+int64(blob.Length) > treeWindow {
		return x.repo.loadRange(ctx, x.packs[pack].id, int64(blob.Offset), int64(blob.Length))
	}
	w := packWindow{pack: pack, offset: blob.Offset - within}
	if i := slices.IndexFunc(x.windows, func(c packWindow) bool { return c.pack == w.pack && c.offset == w.offset }); i >= 0 {
		w = x.windows[i]
		x.windows = slices.Delete(x.windows, i, i+1)
	} else {
		var err error
		if w.data, err = x.repo.loadRange(ctx, x.packs[pack].id, int64(w.offset), min(treeWindow, x.packs[pack].Size-int64(w.offset))); err != nil {
			return nil, err
		}
	}
	x.windows = slices.Insert(x.windows[:min(len(x.windows), cachedWindows-1)], 0, w)
	return w.data[within:][:blob.Length], nil
}

// each visits the nodes of one tree.
func (x *index) each(ctx context.Context, id repofile.ID, visit func(*repofile.Node) error) error {
	tree, err := x.openTree(ctx, id)
	if err != nil {
		return err
	}
	defer tree.Close()
	for ctx.Err() == nil {
		node, nextErr := tree.Next()
		if node == nil {
			return nextErr
		}
		if err = visit(node); err != nil {
			return err
		}
	}
	return context.Cause(ctx)
}
