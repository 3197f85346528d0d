package store

import (
	"cmp"
	"slices"
	"strings"

	"skep/store/httpspec"
	"skep/store/object"
)

// A service's HTTP routes are written as labels (package httpspec). This file derives from them the checks that new
// tasks must pass.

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
