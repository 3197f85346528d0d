package appliance

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/wire"
	"skep/appliance/wire/control"
	"skep/pki"
)

const (
	// clockInterval is the time between two comparisons with the managers' clocks.
	clockInterval = time.Minute
	// restInterval is the same for a worker whose clock agrees with them. Each comparison costs
	// every manager a handshake, and there may be thousands of workers.
	restInterval = 10 * time.Minute
	// agreement is the largest difference between clocks that agree.
	agreement = 2 * time.Second
	// clockTimeout limits one comparison. Its error is at most half of that.
	clockTimeout = 5 * time.Second
)

// clock is the request for a manager's time, and the response.
type clock struct {
	Now int64 // Unix nanoseconds
}

// answerClock returns this node's time. Managers of earlier versions do not have this
// route.
func answerClock(context.Context, pki.Node, *clock) (*clock, error) {
	return &clock{time.Now().UnixNano()}, nil
}

// clocks holds how far the clocks of other managers are ahead of this machine's.
type clocks struct {
	mu    sync.Mutex
	ahead map[string]time.Duration // by the manager's address
}

func (c *clocks) list() map[string]time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	return maps.Clone(c.ahead)
}

func (c *clocks) set(ahead map[string]time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.ahead = ahead
}

// followClocks compares the managers' clocks with this machine's until ctx ends.
func (n *node) followClocks(ctx context.Context) error {
	every := time.NewTicker(clockInterval)
	defer every.Stop()
	for last := time.Now(); ; {
		select {
		case <-ctx.Done():
			return nil
		case <-n.membership.Settled():
		}
		info, now := n.membership.Info(ctx), time.Now()
		if info.ControlAvailable || !mayRest(n.clocks.list(), info.RemoteManagers, now.Sub(last), now.Round(0).Sub(last)) {
			n.clocks.set(compareClocks(ctx, n.membership.Dialer(), info.NodeID, info.RemoteManagers))
			last = now
		}
		select {
		case <-ctx.Done():
			return nil
		case <-every.C:
		}
	}
}

// mayRest reports whether a worker's last comparison still holds. since is its age, and byClock the
// same by this machine's clock, which may have been set.
func mayRest(ahead map[string]time.Duration, managers []swarm.Peer, since, byClock time.Duration) bool {
	for _, by := range ahead {
		if by.Abs() > agreement {
			return false
		}
	}
	compared := slices.ContainsFunc(managers, func(m swarm.Peer) bool {
		_, ok := ahead[m.Addr]
		return ok
	})
	return compared && since < restInterval && (byClock-since).Abs() <= agreement
}

// compareClocks returns how far the managers' clocks are ahead of this machine's, by
// address. It leaves out the node itself and managers that do not answer.
func compareClocks(ctx context.Context, d *control.Dialer, self string, managers []swarm.Peer) map[string]time.Duration {
	ahead := map[string]time.Duration{}
	for _, m := range managers {
		if m.NodeID == self {
			continue
		}
		if by, err := compareClock(ctx, d, wire.Peer{NodeID: m.NodeID, Addr: m.Addr}); err == nil {
			ahead[m.Addr] = by
		}
	}
	return ahead
}

func compareClock(ctx context.Context, d *control.Dialer, m wire.Peer) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, clockTimeout)
	defer cancel()
	sent := time.Now()
	there, err := control.Call[clock, clock](ctx, d, m, "/clock", new(clock))
	if err != nil {
		return 0, err
	}
	here := sent.Add(time.Since(sent) / 2)
	return time.Unix(0, there.Now).Sub(here.Round(0)), nil
}
