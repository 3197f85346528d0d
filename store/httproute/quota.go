package httproute

import (
	"fmt"
	"slices"
	"time"

	"skep/store"
	"skep/store/object"
)

// An ACME authority limits failed validations, certificates for one name, and orders. A swarm that exceeds a limit gets
// no certificates for hours or days, so the leader stays within the limits by itself. Each [object.Certificate] records
// the times of its recent failures and certificates, in Unix nanoseconds, and this file derives from them when the next
// order may be placed.

const (
	day  = 24 * time.Hour
	week = 7 * day
)

// ParallelOrders is how many orders the leader works on at a time.
const ParallelOrders = 8

// OrderLimit is a limit that forbids new orders until some time. Cause is a text for the user.
type OrderLimit struct {
	Cause string
	Until time.Time
}

// These are the limits of Let's Encrypt. We observe them with every authority.
const (
	FailuresPerHour = 5
	IssuedPerWeek   = 5
	// ordersPerWindow is below the limit of 300, because orders that begin in parallel all see the same count.
	ordersPerWindow = 300 - ParallelOrders
	OrderWindow     = 3 * time.Hour
)

// Plausible converts the stored end of a wait into a time. An end that is further ahead than the longest wait was
// written under a wrong clock, so it returns now instead.
func Plausible(t int64, now time.Time) time.Time {
	if unixNanos(t).After(now.Add(week + day)) {
		return now
	}
	return unixNanos(t)
}

// RecentOrders returns the times that lie within a period before now, in order. The clock of an earlier
// leader may have been ahead by up to an hour.
func RecentOrders(times []int64, period time.Duration, now time.Time) (within []int64) {
	for _, t := range times {
		if unixNanos(t).After(now.Add(-period)) && unixNanos(t).Before(now.Add(time.Hour)) {
			within = append(within, t)
		}
	}
	slices.Sort(within)
	return within
}

// roomAt returns when fewer than limit of the times will lie within the last period, so that another event is allowed.
// It returns the zero time if that is so already.
func roomAt(times []int64, limit int, period time.Duration, now time.Time) time.Time {
	if times = RecentOrders(times, period, now); len(times) >= limit {
		return unixNanos(times[len(times)-limit]).Add(period)
	}
	return time.Time{}
}

// Limited returns the limit that forbids a new order for c, or nil.
func Limited(snap *store.Snapshot, c *object.Certificate, now time.Time) *OrderLimit {
	if until := roomAt(c.Failed, FailuresPerHour, time.Hour, now); !until.IsZero() {
		text := c.Error // why they failed
		if text == "" {
			text = fmt.Sprintf("%d validations have failed within an hour, which is the CA's rate limit", FailuresPerHour)
		}
		return &OrderLimit{Cause: text, Until: until}
	}
	if until := issuableAt(c, now); until.After(now) {
		return &OrderLimit{Until: until, Cause: fmt.Sprintf("%d certificates were issued for this name within a week, which is the CA's rate limit: "+
			"the next one will be ordered at %s", IssuedPerWeek, until.UTC().Format(time.RFC3339))}
	}
	if until := roomAt(orders(snap, c.Order.Directory), ordersPerWindow, OrderWindow, now); !until.IsZero() {
		return &OrderLimit{Until: until, Cause: "the swarm has reached the CA's rate limit of 300 orders in 3 hours: this certificate will be ordered later"}
	}
	return nil
}

// issuableAt returns when the weekly limit allows another certificate. A certificate may always be renewed after a third
// of its lifetime. Otherwise one that is valid for only a day would expire, although an authority that issues those has
// no such limit.
func issuableAt(c *object.Certificate, now time.Time) time.Time {
	until := roomAt(c.Issued, IssuedPerWeek, week, now)
	if until.IsZero() || len(c.Chain) == 0 {
		return until
	}
	last := slices.Max(RecentOrders(c.Issued, week, now))
	lifetime := c.NotAfter - c.NotBefore
	return unixNanos(min(until.UnixNano(), last+lifetime/3))
}

// orders returns the times of the swarm's orders with an authority. Each has failed, has succeeded or is in progress.
func orders(snap *store.Snapshot, directory string) (times []int64) {
	for c := range snap.Certificates.All() {
		if c.Order.Directory != directory {
			continue
		}
		times = append(append(times, c.Failed...), c.Issued...)
		if len(c.Order.PrivateKey) > 0 { // an order is in progress
			times = append(times, c.UpdatedAt.UnixNano())
		}
	}
	return times
}

// OrderBackoff returns how long to wait after the last of c's failed validations: two minutes, doubled
// for each earlier one since the last certificate, and at most two hours.
func OrderBackoff(c *object.Certificate) time.Duration {
	wait := time.Minute
	for _, t := range c.Failed {
		if len(c.Issued) == 0 || t > slices.Max(c.Issued) {
			wait = min(2*wait, 2*time.Hour)
		}
	}
	return wait
}

// KeepUntil returns when the record of a certificate that no route needs may be deleted: once the certificate has
// expired, its wait has ended, and none of its orders counts towards a limit any more.
func KeepUntil(c *object.Certificate, now time.Time) time.Time {
	until := max(c.NotAfter, Plausible(c.NotUntil, now).UnixNano())
	for _, t := range RecentOrders(c.Failed, OrderWindow, now) {
		until = max(until, t+int64(OrderWindow))
	}
	for _, t := range RecentOrders(c.Issued, week, now) {
		until = max(until, t+int64(week))
	}
	if len(c.Order.PrivateKey) > 0 {
		until = max(until, c.UpdatedAt.Add(OrderWindow).UnixNano())
	}
	return unixNanos(until)
}

// OrderHeld returns until when the authority or one of its limits forbids the next attempt. It returns the zero time if
// there is no wait, or if the wait is only our own [OrderBackoff], which a user may cut short.
func OrderHeld(c *object.Certificate, now time.Time) time.Time {
	until := Plausible(c.NotUntil, now)
	onlyBackoff := len(c.Failed) > 0 && !until.After(unixNanos(slices.Max(c.Failed)).Add(OrderBackoff(c)))
	if onlyBackoff || !until.After(now) {
		return time.Time{}
	}
	return until
}

func unixNanos(nanoseconds int64) time.Time { return time.Unix(0, nanoseconds) }
