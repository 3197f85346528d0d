// Package pace has helpers for background loops: they let a loop sleep, back off after failures, and wake each other.
package pace

import (
	"context"
	"time"
)

// Pause waits for d. It returns early with the cause if ctx ends first.
func Pause(ctx context.Context, d time.Duration) error {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
