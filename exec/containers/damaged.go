package containers

import (
	"context"
	"sync"

	"skep/exec/containers/record"
)

// Warnings returns a line for each container that was lost because its record is damaged.
func (e *Engine) Warnings() []string { return e.store.Warnings() }

// setAside stops the containers whose records are damaged and moves their files aside.
func (e *Engine) setAside(ctx context.Context, d *record.Damaged) {
	var wg sync.WaitGroup
	for id, why := range d.Why {
		wg.Go(func() {
			e.procs.StopUnknown(ctx, id)
			to, err := e.store.SetAside(id)
			e.cfg.Logger.ErrorContext(ctx, "cannot read a container's record: the container is stopped, and its files are kept", "container", id[:12], "err", why, "kept", to, "kept_err", err)
		})
	}
	wg.Wait()
}
