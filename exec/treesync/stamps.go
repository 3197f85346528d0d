package treesync

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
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

// ChangedSince reports whether the timestamps in a tree show a change at or after an instant. It is only a hint: a write
// through a mapping to a page that is already dirty sets no timestamp.
func ChangedSince(ctx context.Context, dir string, instant time.Time) (bool, error) {
	const tick = 20 * time.Millisecond // the clock of a file system lags by up to half of that
	if clockWasSetBack := instant.After(time.Now()); clockWasSetBack {
		return true, nil
	}
	tree, err := fstree.OpenRoot(dir)
	if err != nil {
		return false, err
	}
	defer tree.Close()
	err = walk(ctx, tree, func(e *fstree.Entry) error {
		changed, lag := time.Unix(e.Stamp.Ctime.Sec, e.Stamp.Ctime.Nsec), tick
		if countsWholeSeconds := e.Stamp.Ctime.Nsec == 0; countsWholeSeconds {
			lag = fstree.Margin
		}
		// A timestamp in the future is from before the clock was set back.
		if changed.After(instant.Add(-lag)) && changed.Before(time.Now().Add(tick)) && !e.Mount {
			return ErrChanged
		}
		return nil
	})
	if errors.Is(err, ErrChanged) {
		return true, nil
	}
	return false, err
}
