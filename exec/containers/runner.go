package containers

import (
	"context"
)

// runner hands functions to [Engine.Run], which owns their goroutines.
type runner struct {
	work    chan func(context.Context)
	stopped chan struct{} // closed when Run returns
}

// background has Run call f in a goroutine. It blocks until Run runs.
func (rn *runner) background(ctx context.Context, f func(context.Context)) error {
	select {
	case rn.work <- f:
		return nil
	case <-rn.stopped:
		return stopping()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
