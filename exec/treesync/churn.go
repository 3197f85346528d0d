package treesync

import (
	"context"
	"time"

	"skep/exec/fstree"
)

// churnMemory is how long a file counts as changing after its last change. A database may write to a file only at its
// checkpoints.
const churnMemory = time.Hour

// Churn finds the files of a tree that keep changing, and that a mirror will therefore have to copy. A recent
// ctime is no evidence of that, because a new upload has one, too. So a file counts only if it has changed between two
// measurements. Small files are ignored, to bound the memory. The zero value has measured nothing.
type Churn struct {
	// recent has the files that have changed within churnMemory, by inode.
	recent map[uint64]recentFile
}

type recentFile struct {
	ctime fstree.Time
	size  int64
	// overwritten is set once it has changed without growing.
	overwritten bool
}

// Measure walks the tree, and returns the bytes of the files that keep changing.
func (c *Churn) Measure(ctx context.Context, dir string, now time.Time) (bytes int64, err error) {
	tree, err := fstree.OpenRoot(dir)
	if err != nil {
		return 0, err
	}
	defer tree.Close()
	recent := map[uint64]recentFile{}
	err = walk(ctx, tree, func(e *fstree.Entry) error {
		isRecent := now.Sub(time.Unix(e.Stamp.Ctime.Sec, 0)) < churnMemory
		if !isRecent || e.Used < busySize || e.Link != "" {
			return nil
		}
		before, seen := c.recent[e.Stamp.Inode]
		hasChanged := seen && before.ctime != e.Stamp.Ctime
		// A file that only grows may be an upload, so it stops counting as soon as it rests.
		overwritten := before.overwritten || hasChanged && e.Size <= before.size
		recent[e.Stamp.Inode] = recentFile{ctime: e.Stamp.Ctime, size: e.Size, overwritten: overwritten}
		if hasChanged || overwritten {
			bytes += e.Used
		}
		return nil
	})
	c.recent = recent
	return bytes, err
}

// CanClone reports whether files in a directory can share their blocks, so that a mirror takes no space for them.
func CanClone(dir string) bool { return canClone(dir, dir) }
