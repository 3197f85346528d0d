package users

import (
	"time"

	"skep/store/object"
)

// maxAhead is how far the clock of a client or of another manager may be ahead.
const maxAhead = 24 * time.Hour

// nextDate returns the date for a user's next certificate or revocation. A revocation ends all of the user's
// certificates that were issued up to its date, and the dates come from the clocks of different machines. With a slow
// clock, a revocation could miss a certificate, or a new certificate could be revoked from the start. So the date is
// now, or just after the user's latest date in the state if that is later.
func nextDate(c *object.Cluster, user string, now time.Time) time.Time {
	earlier := []int64{c.Revoked[user]}
	for _, u := range c.Users {
		if u.Name == user {
			earlier = append(earlier, u.Issued)
		}
	}
	next := now
	for _, at := range earlier {
		// A certificate with a date beyond maxAhead would not be valid yet.
		if after := time.Unix(0, at).Add(time.Nanosecond); after.After(next) && after.Sub(now) < maxAhead {
			next = after
		}
	}
	return next
}
