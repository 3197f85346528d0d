package volumes

import (
	"time"

	"skep/appliance/manager/loop"
)

// clock is the time of a round. All parts of the round share it, so that it learns of each time that one waits for.
type clock struct {
	now time.Time
	// next is when to decide again at the latest, or zero.
	next time.Time
}

// reached reports whether a time has come, and otherwise asks for a decision at that time.
func (c *clock) reached(at time.Time) bool {
	if at.After(c.now) {
		c.next = loop.Earliest(c.next, at)
		return false
	}
	return true
}

// elapsed is reached for a wait since a time in a record. A time in the future was written by a
// clock that was wrong, and is not waited for.
func (c *clock) elapsed(since int64, wait time.Duration) bool {
	const skew = time.Minute
	from := time.Unix(0, since)
	return from.After(c.now.Add(skew)) || c.reached(from.Add(wait))
}
