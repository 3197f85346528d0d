package builder

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/opencontainers/go-digest"
)

// Compose and bake start one build for each service. A stage that they share must run once, or their images disagree
// about what it has made. So a step locks its key, and the other builds then find it in the cache. If the first fails
// or is cancelled, the next one runs the step. Builds without the cache still take each other's results if
// they overlap, or belong to one deploy, which builds its services in turn.

// lock waits until nobody else has a key. unlock may be called again.
func (c *cache) lock(ctx context.Context, key string) (unlock func(), err error) {
	mine := make(chan struct{})
	for {
		other, taken := c.locks.LoadOrStore(key, mine)
		if !taken {
			return sync.OnceFunc(func() {
				c.locks.Delete(key)
				close(mine)
			}), nil
		}
		select {
		case <-other.(chan struct{}):
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}

// period is the interval in which a build runs. Its bounds come from a counter, because a clock can give the start of
// one build and the end of another the same time.
type period struct {
	began uint64
	ended atomic.Uint64 // zero while the build runs
	// deploy is the ID of the deploy that has started the build, or "".
	deploy string
}

func (c *cache) beginPeriod(deploy string) *period {
	return &period{began: c.sequence.Add(1), deploy: deploy}
}

func (c *cache) endPeriod(p *period) { p.ended.Store(c.sequence.Add(1)) }

// rerun identifies a step that does not use the node's cache. It is zero for one that does.
type rerun struct {
	build *period
	// secrets is the digest of the step's secrets. A new secret is a common reason for --no-cache.
	secrets digest.Digest
}

// accepts reports whether a step may use what another has left in the cache.
func (r rerun) accepts(other rerun) bool {
	if r.build == nil {
		return true
	}
	if other.build == nil || other.secrets != r.secrets {
		return false
	}
	ended := other.build.ended.Load()
	overlaps := ended == 0 || ended > r.build.began
	sameDeploy := r.build.deploy != "" && r.build.deploy == other.build.deploy
	return overlaps || sameDeploy
}
