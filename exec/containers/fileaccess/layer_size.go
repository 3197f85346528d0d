package fileaccess

import (
	"context"
	"errors"
	"io/fs"
	"path/filepath"
	"syscall"

	"skep/exec/containers/record"
)

// Sizes returns the size of the writable layer, and that of it and the image together.
func (op *Opener) Sizes(ctx context.Context, r *record.Container) (rw, all int64, err error) {
	rootfs, err := op.Images.Rootfs(ctx, r.ImageID)
	if err != nil {
		return 0, 0, err
	}
	defer rootfs.Release()
	if rw, err = treeSize(ctx, filepath.Join(op.Dirs.Dir(r.ID), "upper")); err != nil {
		return 0, 0, err
	}
	all = rw
	for _, l := range rootfs.Lower {
		n, err := treeSize(ctx, l)
		if err != nil {
			return 0, 0, err
		}
		all += n
	}
	return rw, all, nil
}

func treeSize(ctx context.Context, dir string) (total int64, err error) {
	seen := map[uint64]bool{}
	err = filepath.WalkDir(dir, func(_ string, d fs.DirEntry, err error) error {
		if err != nil {
			if errors.Is(err, fs.ErrNotExist) {
				return nil // the container has just removed it
			}
			return err
		}
		info, err := d.Info()
		if err != nil || !info.Mode().IsRegular() {
			return nil //nolint:nilerr // it was removed meanwhile
		}
		if st, ok := info.Sys().(*syscall.Stat_t); ok && !seen[st.Ino] {
			seen[st.Ino] = true
			total += info.Size()
		}
		return ctx.Err()
	})
	return total, err
}
