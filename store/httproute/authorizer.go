package httproute

// With forward authentication, the proxy asks a URL, the authorizer, whether to admit each request of a guarded route.
// That URL is served by another route of the swarm: the one with the longest matching path.
//
// Suppose that example.com/auth is the authorizer, and its route is removed. The URL would then match the route for
// example.com/, a public site that may answer every path with 200, and everybody would be admitted. So the guarded
// service records the removed path in [object.Service.AuthPaths], and admits nobody until a route with a path at least
// as long serves the URL again.

import (
	"slices"
	"strings"

	"skep/store"
	"skep/store/httpspec"
	"skep/store/object"
)

// authURL returns the key of [object.Service.AuthPaths] for a route.
func authURL(r *httpspec.Route) string { return r.AuthHost + r.AuthTarget }

// authPath returns the path of the route among routes that would serve r's authorizer URL.
func authPath(r *httpspec.Route, routes []httpspec.Route) (longest string, found bool) {
	target, _, _ := strings.Cut(r.AuthTarget, "?")
	for i := range routes {
		path := strings.TrimSuffix(routes[i].Path, "/")
		matches := slices.Contains(routes[i].Hosts, r.AuthHost) && strings.HasPrefix(target+"/", path+"/")
		if matches && len(path) >= len(longest) {
			longest, found = path, true
		}
	}
	return longest, found
}

// routesBeside returns the routes of all services but the one with an ID.
func routesBeside(s *store.Snapshot, id string) (all []httpspec.Route) {
	for svc := range s.Services.All() {
		if svc.ID != id {
			all = append(all, Routes(s, svc)...)
		}
	}
	return all
}

// LacksAuthorizer reports whether the route that served r's authorizer was removed and has not come back, and returns
// the path of that route. r must then admit nobody.
func LacksAuthorizer(s *store.Snapshot, svc *object.Service, r *httpspec.Route) (path string, lacks bool) {
	path = svc.AuthPaths[authURL(r)]
	if path == "" {
		return "", false
	}
	current, _ := authPath(r, routesBeside(s, ""))
	return path, len(current) < len(path)
}

// KeepGuarded is called for a transaction that changes the service old into next, or removes it if next is nil. If that
// takes the authorizer's route away from any service, it records the lost path in that service. It refuses the change if
// a manager is too old to store the record.
func KeepGuarded(tx *store.Tx, old, next *object.Service) error {
	s := tx.Base()
	before := Routes(s, old)
	if !slices.ContainsFunc(before, func(r httpspec.Route) bool { return strings.Trim(r.Path, "/") != "" }) {
		return nil // a route for a whole host has no shorter route that could take its place
	}
	after := routesBeside(s, old.ID)
	if next != nil {
		kept, _ := httpspec.Parse(next.Spec.Labels) // wrong labels give no routes
		after = append(after, kept...)
	}
	for svc := range s.Services.All() {
		lost := lostPaths(Routes(s, svc), before, after)
		isRemoved := svc.ID == old.ID && next == nil
		if len(lost) == 0 || isRemoved {
			continue
		}
		// The changed service may be guarded by its own route. The caller writes next in that case.
		guarded := next
		if svc.ID != old.ID {
			guarded = svc.Clone().(*object.Service)
			tx.Update(guarded)
		}
		// Keep the paths that were lost earlier, unless this change loses a longer one.
		for url, path := range svc.AuthPaths {
			if len(path) > len(lost[url]) {
				lost[url] = path
			}
		}
		guarded.AuthPaths = lost
	}
	return nil
}

// lostPaths finds the guarded routes whose authorizer would be served by a route with a shorter path after a change. It
// maps their authorizer URLs to the paths that served them before.
func lostPaths(guarded, before, after []httpspec.Route) map[string]string {
	lost := map[string]string{}
	for i := range guarded {
		oldPath, _ := authPath(&guarded[i], before)
		newPath, stillServed := authPath(&guarded[i], after)
		if stillServed && len(newPath) < len(oldPath) {
			lost[authURL(&guarded[i])] = oldPath
		}
	}
	return lost
}
