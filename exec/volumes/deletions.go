package volumes

import (
	"context"
	"maps"
	"sync"
)

// Deletions are the deletions that are under way on the volumes' disk. A directory is out of sight at once, but its room
// is free only when the last file has gone. Work that lacks room must wait for that before it gives up.
type Deletions struct {
	mu sync.Mutex
	// running has a channel for each deletion, which is closed at its end.
	running map[chan struct{}]bool
}

// Begin announces a deletion, before its directory goes out of sight. The caller calls end when the files are gone.
func (d *Deletions) Begin() (end func()) {
	done := make(chan struct{})
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.running == nil {
		d.running = map[chan struct{}]bool{}
	}
	d.running[done] = true
	return func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		delete(d.running, done)
		close(done)
	}
}

// Await returns when the deletions that have begun are over, or ctx is.
func (d *Deletions) Await(ctx context.Context) {
	d.mu.Lock()
	running := maps.Clone(d.running)
	d.mu.Unlock()
	for done := range running {
		select {
		case <-done:
		case <-ctx.Done():
		}
	}
}

// inBackground runs a deletion without waiting for it.
func (d *Deletions) inBackground(remove func()) {
	end := d.Begin()
	go func() {
		defer end()
		remove()
	}()
}
