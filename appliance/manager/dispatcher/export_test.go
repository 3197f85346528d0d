package dispatcher

import "time"

// Paused puts the leader's clocks where they are after it did not run for that long.
func (d *Dispatcher) Paused(pause time.Duration) {
	t := d.term.Load()
	t.mu.Lock()
	t.ran = t.ran.Add(-pause)
	for _, c := range t.clocks {
		c.until, c.heard = c.until.Add(-pause), c.heard.Add(-pause)
	}
	t.mu.Unlock()
	t.clocksChanged <- struct{}{}
}

// WithAwait returns a task as it is sent to a node.
var WithAwait = withAwait

// WithNames returns a task as it is sent to a node.
var WithNames = withNames
