package simtest

import (
	"context"

	"skep/appliance/wire/volumerpc"
	"skep/store/object"
)

// StallBackups holds up the backups to all repositories.
func (w *world) StallBackups(string) (resume func()) {
	stalled := make(chan struct{})
	w.locked(func() { w.stalled = stalled })
	return func() { close(stalled) }
}

// slowTarget is a node whose backups wait, when they report their progress, for as long as the world stalls them.
type slowTarget struct {
	volumerpc.Node
	w *world
}

func (s slowTarget) Backup(ctx context.Context, req volumerpc.BackupRequest) (*object.Backup, error) {
	var stalled chan struct{}
	s.w.locked(func() { stalled = s.w.stalled })
	if report := req.Progress; stalled != nil {
		req.Progress = func(done, total int64) {
			select {
			case <-stalled:
			case <-ctx.Done():
			}
			if report != nil {
				report(done, total)
			}
		}
	}
	return s.Node.Backup(ctx, req)
}
