package fileaccess

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/containerd/errdefs"

	"skep/exec/containers/record"
	"skep/store/errkind"
)

// A writable layer is deleted when the disk is full, so the deletion must not need a write. The layer's directory is
// first renamed, and its absence is the only record. After a crash, a layer is thus either whole or known to be deleted.

// discardedDir has the files of a writable layer while they are deleted.
const discardedDir = "upper.deleted"

// CheckLayer returns an error for the user if the container's writable layer was deleted.
func (op *Opener) CheckLayer(r *record.Container) error {
	if _, err := os.Lstat(filepath.Join(op.Dirs.Dir(r.ID), "upper")); !errors.Is(err, fs.ErrNotExist) {
		return nil // the caller finds any other error itself
	}
	return errkind.Errorf(errdefs.ErrConflict, "the files of container %s were deleted to free disk space after its task had finished. "+
		"Its volumes are unchanged, and 'skep logs %.12s' shows its log. To keep a task's files, write them to a volume", r.Name, r.ID)
}

// DiscardLayer takes the writable layer from a container, which must not run or be mounted. It may be called again.
func (op *Opener) DiscardLayer(id string) error {
	dir := op.Dirs.Dir(id)
	if err := os.Rename(filepath.Join(dir, "upper"), filepath.Join(dir, discardedDir)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// DeleteDiscarded deletes the files of a layer that was discarded.
func (op *Opener) DeleteDiscarded(id string) error {
	return os.RemoveAll(filepath.Join(op.Dirs.Dir(id), discardedDir))
}

// Usage is what files take on their disk.
type Usage struct{ Bytes, Files int64 }

// LayerUsage measures the writable layer, or what an interrupted deletion has left of it. Unlike [Opener.Sizes], it
// counts blocks, because files may be sparse or preallocated.
func (op *Opener) LayerUsage(ctx context.Context, id string) (u Usage, err error) {
	linked := map[uint64]bool{}
	count := func(path string, entry fs.DirEntry, err error) error {
		var st syscall.Stat_t
		if exists := err == nil && syscall.Lstat(path, &st) == nil; exists && !linked[st.Ino] {
			u.Bytes += st.Blocks * 512
			u.Files++
			if st.Nlink > 1 && !entry.IsDir() {
				linked[st.Ino] = true
			}
		}
		return ctx.Err()
	}
	dir := op.Dirs.Dir(id)
	err = errors.Join(filepath.WalkDir(filepath.Join(dir, "upper"), count), filepath.WalkDir(filepath.Join(dir, discardedDir), count))
	return u, err
}
