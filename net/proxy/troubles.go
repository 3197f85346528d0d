package proxy

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"
	"time"
)

// The proxy reports two kinds of problems for "skep status": routes that fail most of their requests (routestats.go
// decides that), and visitors that it has had to refuse, for example because a limit was reached. The journal is the
// proxy's set of counters.

// Troubles are what visitors suffer now.
type Troubles struct {
	Routes   []FailingRoute `json:",omitempty"`
	Refusals []Refusal      `json:",omitempty"`
}

// FailingRoute is a route that fails most of its requests.
type FailingRoute struct {
	Service, Name string
	// Site is its first host, with its path.
	Site        string
	Failed, All int
	// Cause is the commonest one.
	Cause string
}

// Refusal counts the connections and requests that were refused for one reason, without a pause of a minute.
type Refusal struct {
	Reason string
	Count  int
	// Who is the last client, balancer or service that the reason applied to.
	Who string

	last time.Time
}

// turnAway counts a refusal that may not be the visitor's fault, so that it is reported as a problem. who is the client,
// balancer or service that it applied to.
func (j *journal) turnAway(reason, who string) {
	now := time.Now()
	j.mu.Lock()
	defer j.mu.Unlock()
	j.refused[reason]++
	r := j.refusals[reason]
	if now.Sub(r.last) > refusalTime {
		r.Count = 0
	}
	j.refusals[reason] = Refusal{Reason: reason, Count: r.Count + 1, Who: who, last: now}
}

// followRoutes gives the routes of a new configuration their counters. A route that existed before keeps its own.
func (j *journal) followRoutes(routes []route) {
	j.mu.Lock()
	defer j.mu.Unlock()
	next := make(map[routeKey]*routeCounter, len(routes))
	for i := range routes {
		r := &routes[i]
		key := routeKey{r.Service, r.Name}
		r.own = cmp.Or(next[key], j.routes[key], &routeCounter{})
		if slices.ContainsFunc(r.Backends, func(b netip.AddrPort) bool { return !slices.Contains(r.own.backends, b) }) {
			r.own.health.hopeful = true // a new task may end the route's failures
		}
		r.own.backends = r.Backends
		next[key] = r.own
	}
	j.routes = next
}

// failing is [routeHealth.failing], except that a route which failed for lack of tasks stops failing as soon as it has
// one. The caller holds journal.mu.
func (r *route) failing(now time.Time) (FailingRoute, bool) {
	f, fails := r.own.health.failing(now)
	gotTask := f.Cause == causeNoTask && len(r.Backends) > 0
	return f, fails && !gotTask
}

// Troubles returns the routes that fail, and the refusals of the last minute.
func (s *Server) Troubles() (t Troubles) {
	now, routes := time.Now(), s.state.Load().routes
	s.journal.mu.Lock()
	defer s.journal.mu.Unlock()
	for i := range routes {
		r := &routes[i]
		if f, fails := r.failing(now); fails {
			f.Service, f.Name, f.Site = r.Service, r.Name, r.Hosts[0]+strings.TrimSuffix(r.Path, "/")
			t.Routes = append(t.Routes, f)
		}
	}
	for _, r := range s.journal.refusals {
		// A rate limit that stops a few requests does its job. Many may mean that it is too low.
		// Scanners forge the headers that indicate a loop, but a browser in a real one tries about 20 times.
		few := (r.Reason == RefusedRate || r.Reason == RefusedLoop) && r.Count < minErrors
		if now.Sub(r.last) <= refusalTime && !few {
			t.Refusals = append(t.Refusals, r)
		}
	}
	slices.SortFunc(t.Refusals, func(a, b Refusal) int { return cmp.Compare(a.Reason, b.Reason) })
	return t
}
