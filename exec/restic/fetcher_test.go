package restic

import (
	"bytes"
	"context"
	"errors"
	"sync/atomic"
	"testing"

	"skep/exec/restic/backend"
	"skep/exec/restic/repofile"
)

// unanswering lets a read wait until it is cancelled.
type unanswering struct {
	backend.Backend
	asked chan struct{}
	ended atomic.Bool
}

func (u *unanswering) Load(ctx context.Context, _ string, _, _ int64) ([]byte, error) {
	close(u.asked)
	<-ctx.Done()
	u.ended.Store(true)
	return nil, ctx.Err()
}

func TestFetch_EndsItsLoadBeforeTheIndexIsFreed(t *testing.T) {
	r, data := inFolder(t), []byte("one blob")
	_, err := r.BackupStream(t.Context(), "dump", bytes.NewReader(data), Options{})
	must(t, err)
	x, err := r.loadIndex(t.Context())
	must(t, err)
	defer x.free()
	store := &unanswering{Backend: r.store, asked: make(chan struct{})}
	r.store = store
	full := errors.New("the disk is full")
	err = x.fetch(t.Context(), func(ctx context.Context, f *fetcher) error {
		_, failed := f.want(repofile.Hash(data))
		must(t, failed, f.turn(ctx))
		<-store.asked
		return full
	})
	if !errors.Is(err, full) || !store.ended.Load() {
		t.Errorf("got %v; the load has ended: %t", err, store.ended.Load())
	}
}
