package store

import (
	"cmp"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/httpspec"
	"skep/store/object"
)

// A service's HTTP routes are written as labels (package httpspec). This file derives the fields that the store keeps
// beside those labels: flags for the format level that they need, and the checks that new tasks must pass.

// routesUse reports whether the routes of a spec, which may be nil, pass a test.
func routesUse(spec *swarm.ServiceSpec, test func([]httpspec.Route) bool) bool {
	if spec == nil {
		return false
	}
	routes, _ := httpspec.Parse(spec.Labels) // wrong labels give no routes
	return test(routes)
}

// markRoutes sets RouteOptions and RouteDelivery of s, which is the new version of old.
//
// A manager of an earlier version cannot parse the newer labels of routes. Labels have no format level, but these flags
// do, so setting one keeps such a manager from reading the service. A rollback can bring back the previous spec, so a
// flag that old had stays set while the previous spec needs it.
func markRoutes(old, s *object.Service) {
	needsFlag := func(wasSet bool, uses func([]httpspec.Route) bool) bool {
		return routesUse(&s.Spec, uses) || (wasSet && routesUse(s.PreviousSpec, uses))
	}
	s.RouteOptions = needsFlag(old.RouteOptions, httpspec.UsesOptions)
	s.RouteDelivery = needsFlag(old.RouteDelivery, httpspec.UsesDelivery)
}

// checksOf returns the checks that routes ask for, sorted and without duplicates.
func checksOf(routes []httpspec.Route) (checks []object.Check) {
	for i := range routes {
		if r := &routes[i]; r.Check != "" {
			host := strings.Replace(r.Hosts[0], "*", "check", 1) // a request cannot name a wildcard
			checks = append(checks, object.Check{Port: r.Port, Host: host, Path: r.Check, Protocol: r.Protocol()})
		}
	}
	slices.SortFunc(checks, func(a, b object.Check) int {
		return cmp.Or(cmp.Compare(a.Port, b.Port), cmp.Compare(a.Path, b.Path), cmp.Compare(a.Protocol, b.Protocol), cmp.Compare(a.Host, b.Host))
	})
	return slices.Compact(checks)
}

// withoutHosts clears the hosts in the checks of r, in place, before two revisions are compared. A change of a route's
// host name alone must not replace the tasks.
func withoutHosts(r *object.Revision) *object.Revision {
	for i := range r.Checks {
		r.Checks[i].Host = ""
	}
	r.Checks = slices.Compact(r.Checks)
	return r
}
