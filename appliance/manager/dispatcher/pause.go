package dispatcher

import (
	"context"
	"time"
)

const (
	// pulseInterval is how often the leader notes that it runs. A gap of more than minPause
	// is a pause: the process was stopped or swapped out, or its machine was.
	pulseInterval = 500 * time.Millisecond
	minPause      = 2 * time.Second
)

// pulse notes that the leader runs, until ctx ends.
func (t *term) pulse(ctx context.Context) error {
	return every(ctx, pulseInterval, func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		now := time.Now()
		t.noteRunning(now)
		t.followCopies(now)
	})
}

// every calls f at intervals, until ctx ends.
func every(ctx context.Context, interval time.Duration, f func()) error {
	tick := time.NewTicker(interval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-tick.C:
			f()
		}
	}
}

// noteRunning takes a pause of the leader off all clocks. The nodes have given up their
// sessions meanwhile and try less and less often, and gossip's suspicions are out of date. So
// no node is judged for as long again, or for the time that a new leader waits. The caller
// holds mu.
func (t *term) noteRunning(now time.Time) {
	pause := now.Sub(t.ran)
	if pause > 0 {
		t.ran = now
	}
	if pause <= minPause {
		return
	}
	t.cfg.Logger.Warn("the leader's process was stalled; that time does not count towards heartbeat timeouts", "for", pause.Round(100*time.Millisecond))
	if from := now.Add(min(pause, leaderHeartbeats*t.period())); from.After(t.judgeFrom) {
		t.judgeFrom = from
	}
	for _, c := range t.clocks {
		c.until = c.until.Add(pause)
	}
	for _, c := range t.copies {
		c.last = now
	}
}
