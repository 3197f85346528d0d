package layers

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/opencontainers/go-digest"
)

// Staged is a layer that is unpacked, but not yet part of the store. A build uses it to unpack a layer while it is still
// writing the tar, and so does not know the layer's digest yet.
type Staged struct {
	store *Store
	root  string
	info  Info
}

// Stage unpacks an uncompressed tar into a temporary directory. The caller must close the result.
func (s *Store) Stage(ctx context.Context, tar io.Reader) (*Staged, error) {
	root, err := os.MkdirTemp(s.tmp(), "staged-*")
	if err != nil {
		return nil, fmt.Errorf("create layer: %w", err)
	}
	staged := &Staged{store: s, root: root}
	if err = os.Chmod(root, 0o755); err == nil {
		staged.info, err = s.unpack(ctx, root, tar, uncompressed, nil)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("unpack layer: %w", err), staged.Close())
	}
	return staged, nil
}

// Commit adds the layer to the store, unless the store has it already. diffID is the digest of the tar, and blob is
// recorded as the layer's blob.
func (l *Staged) Commit(ctx context.Context, diffID, blob digest.Digest) error {
	l.info.Blob = blob
	return l.store.Make(ctx, diffID, func(root string) (Info, error) {
		if err := os.Remove(root); err != nil { // os.Rename does not replace a directory, even an empty one
			return Info{}, err
		}
		return l.info, os.Rename(l.root, root)
	})
}

// Close deletes the files, unless [Staged.Commit] has moved them.
func (l *Staged) Close() error { return os.RemoveAll(l.root) }
