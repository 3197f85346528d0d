package restic

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"slices"

	"skep/exec/restic/repofile"
)

// Resume is [Repository.Restore] for a directory in which a restore of the same snapshot was interrupted. It downloads
// only the missing data. The existing files are first compared with the snapshot's hashes, because the machine may have
// lost power before they were on the disk.
func (r *Repository) Resume(ctx context.Context, id, dir string, progress func(done, total int64)) (Snapshot, error) {
	return r.restore(ctx, id, dir, true, progress)
}

// LeastRoom returns a lower bound for the disk space that a restored snapshot needs: the compressed size of
// its data. The snapshot's own size is no such bound, because it includes the holes of sparse files.
func (r *Repository) LeastRoom(ctx context.Context, id string) (least int64, err error) {
	err = r.read(ctx, id, func(held context.Context, f *fetcher, _ Snapshot, top *repofile.Node) error {
		linked := map[inode]bool{}
		var visit func(*repofile.Node) error
		visit = func(node *repofile.Node) error {
			if node.Type == repofile.Dir {
				return f.index.each(held, node.Subtree, visit)
			}
			key := inode{node.DeviceID, node.Inode}
			if node.Links > 1 && linked[key] {
				return nil // another hard link to a file that is counted already
			}
			if node.Links > 1 {
				linked[key] = true
			}
			for _, content := range node.Content {
				// Zeros may be restored as a hole. Without compression, a blob's length does not show whether
				// it has only zeros, so nothing is counted.
				if blob, _, err := f.index.locate(repofile.Data, content); err == nil && r.codec.Compresses() {
					least += int64(max(int(blob.Length)-zeroBlobLength, 0))
				}
			}
			return nil
		}
		return visit(top)
	})
	return least, err
}

// zeroBlobLength is an upper bound for the stored size of a blob of zeros, after compression and encryption.
const zeroBlobLength = 512

// made filters the error from creating an entry. In a resumed restore, it is no error that the entry exists already.
func (u *unpacker) made(dir treeDir, node *repofile.Node, err error) error {
	if u.resuming && errors.Is(err, fs.ErrExist) && dir.Has(node) {
		return nil
	}
	return err
}

// begin creates a file, or reopens it in a resumed restore. It returns a node that has only the blobs which are still to
// be written.
func (u *unpacker) begin(ctx context.Context, dir treeDir, node *repofile.Node) (*os.File, *repofile.Node, error) {
	if !u.resuming || !dir.Has(node) {
		f, err := dir.Create(string(node.Name))
		return f, node, err
	}
	f, err := dir.Reopen(string(node.Name))
	if err != nil {
		return nil, nil, err
	}
	rest := u.missingPart(ctx, f, *node)
	// Cut off everything after the verified part. The restore skips runs of zeros, so stale bytes would stay there.
	if err = f.Truncate(node.Size - rest.Size); err != nil {
		return nil, nil, errors.Join(err, f.Close())
	}
	return f, rest, nil
}

// missingPart reads f from its start for as long as it matches the blobs of the node rest, and returns the node without
// those blobs.
func (u *unpacker) missingPart(ctx context.Context, f *os.File, rest repofile.Node) *repofile.Node {
	var data []byte
	for len(rest.Content) > 0 && ctx.Err() == nil {
		blob, _, err := u.index.locate(repofile.Data, rest.Content[0])
		length := plainLength(blob)
		if err != nil || length <= 0 || length > min(rest.Size, batchBytes) {
			break
		}
		data = slices.Grow(data[:0], int(length))[:length]
		if _, err = io.ReadFull(f, data); err != nil || repofile.Hash(data) != blob.ID {
			break
		}
		rest.Content = rest.Content[1:]
		rest.Size -= length
		u.advance(len(data))
	}
	return &rest
}
