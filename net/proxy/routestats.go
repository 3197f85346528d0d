package proxy

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"skep/store/latency"
)

// The proxy keeps two statistics for each route: a histogram of its response times, and whether it is failing. "skep
// status" reports a failing route. A few errors must not cause that report, and it must not flap, hence the thresholds
// and delays below.

// RouteStats has the times that a route's tasks took to begin their responses, and counts its requests.
type RouteStats struct {
	Service, Name string
	Total, Recent latency.Histogram
	// Errors are the requests with a status of 500 or above, and those for which the client waited in vain.
	Requests, Errors uint64 `json:",omitempty"`
}

type routeKey struct{ service, name string }

// routeCounter has the statistics of one route, and survives changes of the configuration. It is guarded by journal.mu.
type routeCounter struct {
	backends []netip.AddrPort
	times    *routeTimes // nil until the first response
	health   routeHealth

	requests, errors uint64
}

// routeTimes has one histogram for each of the last minutes, and one for the minute that has begun.
type routeTimes struct {
	total   latency.Histogram
	minutes [RecentTime/time.Minute + 1]struct {
		minute int64
		latency.Histogram
	}
}

func (t *routeTimes) add(minute int64, took time.Duration) {
	t.total.Observe(took)
	m := &t.minutes[minute%int64(len(t.minutes))]
	if m.minute != minute {
		m.minute, m.Histogram = minute, latency.Histogram{}
	}
	m.Observe(took)
}

func (t *routeTimes) recent(minute int64) (sum latency.Histogram) {
	for i := range t.minutes {
		if m := &t.minutes[i]; minute-m.minute < int64(len(t.minutes)) {
			sum.Add(m.Histogram)
		}
	}
	return sum
}

const (
	// A route counts as failing if its last minFailures requests have failed. It also does if more than half
	// of the requests in the last two windows have failed, and at least minFailures. A window lasts
	// windowTime, and longer until it has minFailures requests.
	minFailures = 3
	windowTime  = 15 * time.Second
	// minErrors replaces minFailures if the most frequent cause is an error status from the tasks themselves.
	minErrors = 10
	// settleTime is how long a route has to fail before it is reported, and to work before the report ends.
	settleTime = 10 * time.Second
	// hangTime is the wait from which a client that gives up counts as failed by the task.
	hangTime = 3 * time.Second
	// refusalTime is how long a refusal is reported.
	refusalTime = time.Minute
)

// routeHealth decides whether a route fails most of its requests.
type routeHealth struct {
	// earlier and current are the last two windows of requests.
	earlier, current window
	// streak is the number of failures since the last success, of which the first was at streakSince.
	streak      int
	streakSince time.Time
	// mostSince is when the failures became the majority in the two windows. It is zero while they are not.
	mostSince   time.Time
	lastFailure time.Time
	// hopeful is set if the route may have recovered: a success or a new task has followed the last failure.
	hopeful bool
}

// window counts the requests of a period, and the failures among them by their cause.
type window struct {
	began       time.Time
	all, failed int
	causes      map[string]int
}

// over reports whether the recorded failures are out of date. That is so after settleTime without a failure if the route
// may have recovered, and after [RecentTime] in any case.
func (h *routeHealth) over(now time.Time) bool {
	quiet := now.Sub(h.lastFailure)
	return (h.hopeful && quiet > settleTime) || quiet > RecentTime
}

// add counts a request. cause is empty if it has not failed.
func (h *routeHealth) add(now time.Time, cause string) {
	if !h.lastFailure.IsZero() && h.over(now) {
		*h = routeHealth{}
	}
	w := &h.current
	windowIsComplete := now.Sub(w.began) > windowTime && w.all >= minFailures
	if w.all == 0 || windowIsComplete {
		h.earlier = *w
		*w = window{began: now}
	}
	w.all++
	succeeded := cause == ""
	h.hopeful = succeeded
	if succeeded {
		h.streak = 0
	} else {
		h.fail(now, cause)
	}
	failed := h.earlier.failed + w.failed
	mostFailed := failed >= minFailures && 2*failed > h.earlier.all+w.all
	if !mostFailed {
		h.mostSince = time.Time{}
	} else if h.mostSince.IsZero() {
		h.mostSince = now
	}
}

func (h *routeHealth) fail(now time.Time, cause string) {
	h.streak++
	if h.streak == 1 {
		h.streakSince = now
	}
	if h.current.causes == nil {
		h.current.causes = map[string]int{}
	}
	h.current.failed++
	h.current.causes[cause]++
	h.lastFailure = now
}

// failing reports whether the route counts as failing. If so, f has the counts and the most frequent cause, and the
// caller fills in the route's names.
func (h *routeHealth) failing(now time.Time) (f FailingRoute, ok bool) {
	inARow := h.streak >= minFailures && now.Sub(h.streakSince) >= settleTime
	most := !h.mostSince.IsZero() && now.Sub(h.mostSince) >= settleTime
	if h.over(now) || !inARow && !most {
		return f, false
	}
	f.Failed, f.All = h.streak, h.streak
	if most {
		f.Failed, f.All = h.earlier.failed+h.current.failed, h.earlier.all+h.current.all
	}
	count := func(cause string) int { return h.earlier.causes[cause] + h.current.causes[cause] }
	for _, cause := range slices.Concat(slices.Sorted(maps.Keys(h.current.causes)), slices.Sorted(maps.Keys(h.earlier.causes))) {
		if count(cause) > count(f.Cause) {
			f.Cause = cause
		}
	}
	// A visitor who reloads a broken page is no outage.
	if taskAnswers := strings.HasPrefix(f.Cause, causeStatus); taskAnswers && max(f.Failed, h.streak) < minErrors {
		return FailingRoute{}, false
	}
	return f, true
}

const causeStatus = "the task responded with status "

// failure returns the cause of a request with a server error or a task that hangs, and else "".
func failure(r *Request) string {
	if r.Status < 500 && r.Status != StatusGone {
		return ""
	}
	return cmp.Or(r.Cause, causeStatus+strconv.Itoa(r.Status))
}
