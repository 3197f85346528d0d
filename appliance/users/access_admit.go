package users

import (
	"context"
	"errors"
	"net/http"
	"regexp"
	"slices"
	"time"

	"skep/admin"
)

// A revoked user must be refused on every node, including one that missed the revocation. So a node admits a request
// on TCP only if the leader has confirmed its view of the users within the last lease, and otherwise asks the leader
// first. If no leader answers, the request is refused. The exceptions are health checks, and admins, who have to
// repair such a node. Limiting them to some routes would protect nothing, because a repair is enough to take it over.

const (
	// lease is how long an answer of the leader admits requests. A revocation waits that long for the
	// nodes that it could not reach.
	lease = 2 * time.Second
	// patience is how long a request waits for the leader's answer: longer than an election takes.
	patience = 10 * time.Second
	// shortPatience is how long a request waits if it will be admitted even without an answer.
	shortPatience = 2 * time.Second
)

var errCannotKnow = errors.New("this node is locked or cannot reach the swarm's leader, so it cannot check whether your access was revoked. " +
	"Until it can, only admins have access. Use another manager, or the node's own socket")

// Admit returns an error if a request on TCP must not pass, because its sender may have been revoked
// without this node's knowledge. The gate checks the revocations afterwards.
func (a *Access) Admit(r *http.Request, caller admin.Principal) error {
	route := routeOf(r)
	if showsHealth(route) {
		return nil
	}
	if caller.Role == admin.Admin {
		// The request passes either way. Asking lets the gate see the latest revocations if a leader answers.
		a.hasCurrentRevocations(r.Context(), shortPatience)
		a.noteLeaver(r, caller)
		return a.checkCaretaker(route, caller)
	}
	if !a.hasCurrentRevocations(r.Context(), patience) {
		return errCannotKnow
	}
	return a.checkCaretaker(route, caller)
}

// hasCurrentRevocations reports whether the node has all revocations that are older than lease. If necessary it asks
// the leader, and waits up to wait for the answer. It also reports true if the node cannot miss a revocation, or is
// in no swarm.
func (a *Access) hasCurrentRevocations(ctx context.Context, wait time.Duration) bool {
	member := a.member.Load()
	if member == nil { // the node is locked
		return !a.current().mustAsk()
	}
	if a.followSwarm(ctx, *member) == "" {
		return true
	}
	s := a.current()
	recently := time.Now().Add(-lease)
	sessions, reachable := (*member).Session()
	cutOff := !reachable && !s.failing.IsZero()
	isLongCutOff := cutOff && time.Since(s.failing) > shortPatience
	switch {
	case s.View.Sole: // the only manager makes all revocations itself
		return true
	case !s.mustAsk():
		// While the view has no stamp, no request is refused. The node still asks once in each session,
		// because the format level may have been raised while it was away.
		if s.tried != sessions+1 {
			a.await(ctx, recently, shortPatience)
			a.set(func(s *accessState) { s.tried = sessions + 1 })
		}
		return true
	case isLongCutOff && wait == shortPatience:
		wait = 0 // a repair takes many requests, and each would wait in vain
	case cutOff && time.Since(s.failing) > patience:
		wait = 0 // the leader has been out of reach for longer than an election takes
	}
	return a.await(ctx, recently, wait)
}

var apiVersion = regexp.MustCompile(`^/v[0-9.]+/`)

// routeOf returns a request's method and its path without the API version.
func routeOf(r *http.Request) string {
	method := r.Method
	if method == http.MethodHead {
		method = http.MethodGet
	}
	return method + " " + apiVersion.ReplaceAllString(r.URL.Path, "/")
}

// showsHealth reports whether a route is one by which clients and monitors find out that the node is
// locked or cut off. Refusing those would silence the alerts that call the admin.
func showsHealth(route string) bool {
	return slices.Contains([]string{"GET /_ping", "GET /skep/health", "GET /metrics"}, route)
}
