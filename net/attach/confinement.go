package attach

import (
	"context"
	"sync/atomic"
)

// confinement follows Config.Confined.
type confinement struct {
	// ask may be nil.
	ask func() bool
	// applied is what the tables were last known to be planned with.
	applied atomic.Bool
}

func (c *confinement) wanted() bool { return c.ask != nil && c.ask() }

// follow calls publish if the node has become confined, or is so no longer.
func (c *confinement) follow(ctx context.Context, publish func(context.Context) error) error {
	wanted := c.wanted()
	if wanted == c.applied.Load() {
		return nil
	}
	if err := publish(ctx); err != nil {
		return err
	}
	c.applied.Store(wanted)
	return nil
}
