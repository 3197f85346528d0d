package volumes

import (
	"time"

	"skep/appliance/manager/loop"
)

// clock is the current time of a pass, and collects the deadlines that its decisions wait for. All parts of the pass
// share it, so that the loop can sleep until the earliest one.
type clock struct {
	now time.Time
	// next is the latest time for the next pass, or zero if nothing waits for a deadline.
	next time.Time
}

// reached reports whether the time at has come. If not, it schedules a pass for that time.
func (c *clock) reached(at time.Time) bool {
	if at.After(c.now) {
		c.next = loop.Earliest(c.next, at)
		return false
	}
	return true
}

// elapsed reports whether wait has passed since a timestamp from a record, and otherwise schedules a pass like reached.
// A timestamp in the future was written by a clock that was wrong, and counts as elapsed.
func (c *clock) elapsed(since int64, wait time.Duration) bool {
	const skew = time.Minute
	from := time.Unix(0, since)
	return from.After(c.now.Add(skew)) || c.reached(from.Add(wait))
}
