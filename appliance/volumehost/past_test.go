package volumehost

import (
	"context"
	"sync"
	"time"

	"skep/store/pace"
)

// AwaitBase waits until the base of a volume's copy is built.
func (h *Host) AwaitBase(id string) { h.bases.end(id, time.Minute) }

// AwaitPasts waits until the pasts have got the files that they were missing.
func (h *Host) AwaitPasts() {
	for _, past := range h.volumes.Pasts() {
		h.completions.end(past.Dir, time.Minute)
	}
}

// StallBase makes the last build of a volume's base seem unfinished until resume is called.
func (h *Host) StallBase(id string) (resume context.CancelFunc) {
	b := *h.bases.of(id)
	<-b.done
	b.done = make(chan struct{})
	b.cancel = sync.OnceFunc(func() { close(b.done) })
	h.bases.byID.Store(id, &b)
	return b.cancel
}

// AwaitJoin waits until a join that a sync has begun has deleted its past, or until ctx ends.
func (h *Host) AwaitJoin(ctx context.Context) {
	for len(h.volumes.Pasts()) > 0 && pace.Pause(ctx, time.Millisecond) == nil {
	}
}
