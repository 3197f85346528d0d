package store

import (
	"cmp"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/httpspec"
	"skep/store/object"
)

// routesUse reports whether the routes of a spec, which may be nil, pass a test.
func routesUse(spec *swarm.ServiceSpec, test func([]httpspec.Route) bool) bool {
	if spec == nil {
		return false
	}
	routes, _ := httpspec.Parse(spec.Labels) // wrong labels give no routes
	return test(routes)
}

// markRoutes gives s the fields that demand the format level of its routes' labels. A rollback can bring back the
// previous labels, so those count if they did for old.
func markRoutes(old, s *object.Service) {
	s.RouteOptions = routesUse(&s.Spec, httpspec.UsesOptions) || old.RouteOptions && routesUse(s.PreviousSpec, httpspec.UsesOptions)
	s.RouteDelivery = routesUse(&s.Spec, httpspec.UsesDelivery) || old.RouteDelivery && routesUse(s.PreviousSpec, httpspec.UsesDelivery)
}

// checksOf returns the checks that routes ask for, sorted and without duplicates.
func checksOf(routes []httpspec.Route) (checks []object.Check) {
	for i := range routes {
		if r := &routes[i]; r.Check != "" {
			host := strings.Replace(r.Hosts[0], "*", "check", 1)
			checks = append(checks, object.Check{Port: r.Port, Host: host, Path: r.Check, Protocol: r.Protocol()})
		}
	}
	slices.SortFunc(checks, func(a, b object.Check) int {
		return cmp.Or(cmp.Compare(a.Port, b.Port), cmp.Compare(a.Path, b.Path), cmp.Compare(a.Protocol, b.Protocol), cmp.Compare(a.Host, b.Host))
	})
	return slices.Compact(checks)
}

// withoutHosts removes the hosts from a new revision's checks, because other hosts replace no task.
func withoutHosts(r *object.Revision) *object.Revision {
	for i := range r.Checks {
		r.Checks[i].Host = ""
	}
	r.Checks = slices.Compact(r.Checks)
	return r
}
