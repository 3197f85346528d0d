package keeper

import (
	"context"
	"path/filepath"
	"sync/atomic"

	"skep/appliance/status"
)

// volumesDisk watches the directory of all volumes while the node's process is away.
type volumesDisk struct {
	job
	watch atomic.Pointer[status.DirWatch]
}

func (d *volumesDisk) follow(ctx context.Context, runDir string, away bool) {
	d.set(ctx, away, func() func(context.Context) error {
		w := &status.DirWatch{Path: filepath.Join(filepath.Dir(runDir), "volumes")}
		d.watch.Store(w)
		return w.Run
	})
	if !away {
		d.watch.Store(nil)
	}
}

func (d *volumesDisk) failed() bool {
	w := d.watch.Load()
	return w != nil && w.FailedSince() != 0
}
