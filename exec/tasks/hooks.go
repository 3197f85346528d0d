package tasks

import (
	"context"
	"errors"
	"fmt"

	"skep/store/labelspec"
	"skep/store/object"
	"skep/store/object/ready"
)

// hooksOf returns the hooks in a label of a revision, if a manager has checked them.
func hooksOf(rev *object.Revision, label string) []labelspec.Hook {
	if !rev.Hooks {
		return nil
	}
	hooks, _ := labelspec.Hooks(rev.Spec.ContainerSpec.Labels[label]) // addOptions has refused a wrong label
	return hooks
}

// postStart runs the hooks that the container's last start still lacks. If one fails or never ends, the task fails.
func (c *Controller) postStart(ctx context.Context) error {
	if !c.a.Revision.Hooks {
		return nil
	}
	limited, cancel := context.WithTimeoutCause(ctx, ready.DefaultLimit, fmt.Errorf("it has not ended within %.0f minutes", ready.DefaultLimit.Minutes()))
	defer cancel()
	err := c.x.PostStart(limited, c.name)
	if err == nil || ctx.Err() != nil {
		return context.Cause(ctx)
	}
	// Only the text is passed on: whatever kind the cause has, the container is stopped, so nothing can be tried again.
	return errors.Join(errors.New(err.Error()), c.Shutdown(ctx))
}
