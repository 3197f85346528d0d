package fileaccess

import (
	"context"
	"path/filepath"
)

// UpdateDuring is like Update, and calls write after the edits are chosen, as if a task wrote while they are unpacked.
func (f *Files) UpdateDuring(ctx context.Context, volume, version string, packed []byte, write func()) error {
	return f.with(ctx, volume, true, func(v opened) error {
		p, err := v.plan(ctx, version, packed)
		if err != nil {
			return err
		}
		write()
		return v.update(filepath.Join(f.Volumes.Staging(volume), "next"), p)
	})
}
