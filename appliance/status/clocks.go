package status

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
	"skep/store/pace"
)

const (
	// clockInterval is the time between two comparisons with the managers' clocks.
	clockInterval = time.Minute
	// clockLook is how often a node looks whether its own clock was set.
	clockLook = 2 * time.Second
	// restInterval is clockInterval for a worker whose clock agrees with them. Each comparison costs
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

// answerClock returns this node's time.
func answerClock(context.Context, pki.Node, *clock) (*clock, error) {
	return &clock{time.Now().UnixNano()}, nil
}

// ClockSwarm is the node's membership in its swarm.
type ClockSwarm interface {
	Settled() <-chan struct{}
	Info(context.Context) swarm.Info
	Dialer() *control.Dialer
}

// RouteClock returns the route at which a manager tells its time.
func RouteClock() control.Route {
	return control.Route{For: []control.Class{control.Worker, control.Manager}, Pattern: "POST /clock", Handler: control.Handle(answerClock)}
}

// ClockOffsets holds how far the clocks of other managers are ahead of this machine's.
type ClockOffsets struct {
	mu    sync.Mutex
	ahead map[string]time.Duration // by the manager's address
}

// Ahead returns the result of the last comparison, by the manager's address.
func (c *ClockOffsets) Ahead() map[string]time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	return maps.Clone(c.ahead)
}

func (c *ClockOffsets) set(ahead map[string]time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.ahead = ahead
}

// Run compares the managers' clocks with this machine's until ctx ends.
func (c *ClockOffsets) Run(ctx context.Context, s ClockSwarm) error {
	select {
	case <-ctx.Done():
		return nil
	case <-s.Settled():
	}
	var last time.Time
	for pause := time.Duration(0); ; {
		now := time.Now()
		since, byClock := now.Sub(last), now.Round(0).Sub(last)
		if set := (byClock - since).Abs() > agreement; set || since >= pause {
			info := s.Info(ctx)
			if info.ControlAvailable || !mayRest(c.Ahead(), info.RemoteManagers, since, byClock) {
				before := c.Ahead()
				c.set(compareClocks(ctx, s.Dialer(), info.NodeID, info.RemoteManagers))
				last, pause = now, nextComparison(before, c.Ahead(), pause)
			} else {
				pause = since + clockInterval
			}
		}
		if pace.Pause(ctx, clockLook) != nil {
			return nil //nolint:nilerr // ctx has ended
		}
	}
}

// nextComparison returns the pause after a comparison. A difference that is new is looked at again
// soon, so that it is not reported long after a clock was set.
func nextComparison(before, now map[string]time.Duration, pause time.Duration) time.Duration {
	switch {
	case agree(now):
		return clockInterval
	case agree(before):
		return clockLook
	}
	return min(pause+clockLook/2, clockInterval)
}

func agree(ahead map[string]time.Duration) bool {
	for _, by := range ahead {
		if by.Abs() > agreement {
			return false
		}
	}
	return true
}

// mayRest reports whether a worker's last comparison still holds. since is its age, and byClock the
// same by this machine's clock, which may have been set.
func mayRest(ahead map[string]time.Duration, managers []swarm.Peer, since, byClock time.Duration) bool {
	compared := slices.ContainsFunc(managers, func(m swarm.Peer) bool {
		_, ok := ahead[m.Addr]
		return ok
	})
	return compared && agree(ahead) && since < restInterval && (byClock-since).Abs() <= agreement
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
