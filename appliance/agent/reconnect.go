package agent

import (
	"context"
	"net"
	"time"

	"skep/store/pace"
)

// minDialTime is the time for which [Agent.ReconnectNow] does not interrupt an attempt to
// connect.
const minDialTime = time.Second

// outageTime is longer than an election takes.
const outageTime = 15 * time.Second

// ReconnectNow makes an agent without a session connect at once, because managers seem to
// be reachable again. An attempt that takes longer than a second is restarted.
func (a *Agent) ReconnectNow() { pace.Signal(a.reconnectNow) }

// Connected reports whether the agent has a session with the leader.
func (a *Agent) Connected() bool { return a.connected.Load() }

// Sessions returns how many sessions the agent has begun.
func (a *Agent) Sessions() uint64 { return a.sessions.Load() }

// Outage reports whether the agent has had no session yet, or none for longer than a change of
// leader explains.
func (a *Agent) Outage() bool {
	if a.Connected() {
		return false
	}
	lost := a.lost.Load()
	return lost == nil || time.Since(*lost) > outageTime
}

// dial connects to the leading manager. It gives up after [Agent.ReconnectNow].
func (a *Agent) dial(ctx context.Context) (net.Conn, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	// The goroutine ends with the attempt.
	go func() {
		if pace.Pause(ctx, minDialTime) != nil {
			return
		}
		select {
		case <-ctx.Done():
		case <-a.reconnectNow:
			pace.Signal(a.reconnectNow) // for connect, which then does not wait before the next attempt
			cancel()
		}
	}()
	return a.cfg.Dial(ctx)
}
