package treesync

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"time"

	"skep/exec/fstree"
)

// Stamps returns a digest of the names and stamps in a tree. Once the time settled has passed and the disk has then
// been flushed to disk, every change to the tree changes the digest, unless a power cut follows it at once.
func Stamps(ctx context.Context, dir string) (digest string, settled time.Time, err error) {
	tree, err := fstree.OpenRoot(dir)
	if err != nil {
		return "", settled, err
	}
	defer tree.Close()
	sum := sha256.New()
	err = walk(ctx, tree, func(e *fstree.Entry) error {
		if !tree.SettledAt(e, time.Now().Add(fstree.Margin)) {
			return fmt.Errorf("the timestamps of %q are too recent to detect a change reliably", e.Path)
		}
		if at := time.Unix(e.Stamp.Ctime.Sec, e.Stamp.Ctime.Nsec).Add(fstree.Margin); at.After(settled) {
			settled = at
		}
		_, err := fmt.Fprintf(sum, "%q %d %d %d\n", e.Path, e.Stamp, e.Mtime, e.Size)
		return err
	})
	return hex.EncodeToString(sum.Sum(nil)), settled, err
}
