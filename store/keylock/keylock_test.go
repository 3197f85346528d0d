package keylock_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"skep/store/keylock"
)

func TestLock_AdmitsOneAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s keylock.Set[string]
		holders := make(chan func(), 3)
		for range cap(holders) {
			go func() {
				unlock, _ := s.Lock(t.Context(), "a")
				holders <- unlock
			}()
		}
		for range cap(holders) {
			synctest.Wait()
			if len(holders) != 1 {
				t.Fatalf("%d have the key, want 1", len(holders))
			}
			(<-holders)()
		}
	})
}

func TestLock_TakesOnlyFreeKeysAfterItsContextHasEnded(t *testing.T) {
	var s keylock.Set[string]
	cause := errors.New("enough")
	ctx, cancel := context.WithCancelCause(t.Context())
	cancel(cause)
	for _, key := range []string{"a", "b"} {
		if _, err := s.Lock(ctx, key); err != nil {
			t.Fatalf("the free key %s: %v", key, err)
		}
	}
	if _, err := s.Lock(ctx, "a"); !errors.Is(err, cause) {
		t.Errorf("a locked key: %v, want %v", err, cause)
	}
}
