// Package keylock provides a mutex for each key. Waiting for a lock can be cancelled with a context.
package keylock

import (
	"context"
	"sync"
)

// Set has the keys that are locked. Its zero value is ready for use.
type Set[K comparable] struct {
	held sync.Map // a channel for each key, which is closed when the key is unlocked
}

// Lock waits until nobody else has the key. A free key is taken even if ctx has ended.
func (s *Set[K]) Lock(ctx context.Context, key K) (unlock func(), err error) {
	mine := make(chan struct{})
	for {
		holder, taken := s.held.LoadOrStore(key, mine)
		if !taken {
			return func() {
				s.held.Delete(key)
				close(mine)
			}, nil
		}
		unlocked, _ := holder.(chan struct{})
		select {
		case <-unlocked:
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}
