package httproute

// The URL of forward authentication belongs to the route with the longest path that matches it. If that
// route goes, the URL falls to another route of the host, such as a public site that answers every path
// with 200, and everybody would be admitted. The guarded service therefore records the path that has gone.

import (
	"slices"
	"strings"

	"github.com/containerd/errdefs"

	"skep/store"
	"skep/store/errkind"
	"skep/store/httpspec"
	"skep/store/object"
)

// authURL returns the key of [object.Service.AuthPaths] for a route.
func authURL(r *httpspec.Route) string { return r.AuthHost + r.AuthTarget }

// authPath returns the longest path among routes that has r's URL of forward authentication.
func authPath(r *httpspec.Route, routes []httpspec.Route) (longest string, found bool) {
	target, _, _ := strings.Cut(r.AuthTarget, "?")
	for i := range routes {
		path := strings.TrimSuffix(routes[i].Path, "/")
		if slices.Contains(routes[i].Hosts, r.AuthHost) && strings.HasPrefix(target+"/", path+"/") && len(path) >= len(longest) {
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

// LacksAuthorizer returns the path of the route that has answered r's forward authentication, if that
// route is gone and has not come back. Nobody may be admitted then.
func LacksAuthorizer(s *store.Snapshot, svc *object.Service, r *httpspec.Route) (path string, lacks bool) {
	path = svc.AuthPaths[authURL(r)]
	if path == "" {
		return "", false
	}
	now, _ := authPath(r, routesBeside(s, ""))
	return path, len(now) < len(path)
}

// KeepGuarded adds to a transaction that changes a service what keeps other services guarded. next is
// nil if the service is removed.
func KeepGuarded(tx *store.Tx, old, next *object.Service) error {
	s := tx.Base()
	before := Routes(s, old)
	if !slices.ContainsFunc(before, func(r httpspec.Route) bool { return strings.Trim(r.Path, "/") != "" }) {
		return nil // only a route with a path has another to fall to
	}
	after := routesBeside(s, old.ID)
	if next != nil {
		kept, _ := httpspec.Parse(next.Spec.Labels) // wrong labels give no routes
		after = append(after, kept...)
	}
	for svc := range s.Services.All() {
		lost := lostPaths(Routes(s, svc), before, after)
		if len(lost) == 0 || svc.ID == old.ID && next == nil {
			continue
		}
		if behind := s.Behind(authPathsFormat); s.Cluster().Level() < authPathsFormat && len(behind) > 0 {
			return errkind.Errorf(errdefs.ErrFailedPrecondition,
				"service %s asks a route of %s who is admitted, and without it would ask another route of that host. Change or remove %[1]s first",
				svc.Spec.Name, old.Spec.Name)
		}
		guarded := next
		if svc.ID != old.ID {
			guarded = svc.Clone().(*object.Service)
			tx.Update(guarded)
		}
		for url, path := range svc.AuthPaths {
			if len(path) > len(lost[url]) {
				lost[url] = path
			}
		}
		guarded.AuthPaths = lost
	}
	return nil
}

// authPathsFormat is the level of [object.Service.AuthPaths].
const authPathsFormat object.Format = 5

// lostPaths returns, by URL, the paths of the routes in before whose guarded routes would ask a shorter one.
func lostPaths(guarded, before, after []httpspec.Route) map[string]string {
	lost := map[string]string{}
	for i := range guarded {
		was, _ := authPath(&guarded[i], before)
		if now, falls := authPath(&guarded[i], after); falls && len(now) < len(was) {
			lost[authURL(&guarded[i])] = was
		}
	}
	return lost
}
