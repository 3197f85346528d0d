package containers

import (
	"context"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"

	"skep/store/errkind"
)

// Wait returns a function that blocks until the condition holds. What happens between
// the two calls counts. An end counts, also if the container is restarted after it.
func (e *Engine) Wait(_ context.Context, ref string, until container.WaitCondition) (func(context.Context) (container.WaitResponse, error), error) {
	c, err := e.index.find(ref)
	if err != nil {
		return nil, err
	}
	ended := c.nextExit()
	var done func() bool
	switch until {
	case "", container.WaitConditionNotRunning:
		done = func() bool { return ended() || !c.st.Running }
	case container.WaitConditionNextExit:
		done = ended
	case container.WaitConditionRemoved:
		done = func() bool { return c.removed }
	default:
		return nil, errkind.Errorf(errdefs.ErrInvalidArgument, "invalid condition: %q", until)
	}
	return func(ctx context.Context) (container.WaitResponse, error) {
		if err := c.await(ctx, done); err != nil {
			return container.WaitResponse{}, err
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		if c.st.Running { // it was restarted
			return c.exited, nil
		}
		return c.st.Response(), nil
	}, nil
}
