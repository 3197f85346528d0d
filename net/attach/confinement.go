package attach

import (
	"context"
	"sync/atomic"
)

// confinement tracks whether the node's containers must be kept from reaching anything outside their bridge, as in a
// swarm that was restored from a backup for practice. The answer can change while the node runs, and the packet filter
// must then be rewritten.
type confinement struct {
	// ask is Config.Confined. It may be nil.
	ask func() bool
	// applied is the answer for which follow last wrote the filter's rules.
	applied atomic.Bool
}

func (c *confinement) wanted() bool { return c.ask != nil && c.ask() }

// follow calls publish, which rewrites the rules, if the answer has changed. After a failure the next call tries again.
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
