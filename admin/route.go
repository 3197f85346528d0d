package admin

import (
	"fmt"
	"net/http"
	"strings"
)

// Role is a caller's level of access. Each role may do everything that the roles
// below it may. The zero Role may do nothing.
type Role int

// The roles, from the lowest to the highest.
const (
	Nobody Role = iota
	// Viewer sees everything but tokens, keys and what package redact hides.
	Viewer
	// Operator also changes services, nodes, images and containers.
	Operator
	// Admin also changes the swarm itself, sees join tokens and the unlock key,
	// and may run programs inside containers.
	Admin
)

func (r Role) String() string {
	switch r {
	case Viewer:
		return "viewer"
	case Operator:
		return "operator"
	case Admin:
		return "admin"
	case Nobody:
	}
	return "nobody"
}

// ParseRole reads the name of a role.
func ParseRole(name string) (Role, error) {
	for _, r := range []Role{Viewer, Operator, Admin} {
		if r.String() == name {
			return r, nil
		}
	}
	return Nobody, fmt.Errorf("unknown role %q; want viewer, operator or admin", name)
}

// Route is a row of the authorisation table, with its handler. A request that
// matches no route is refused.
type Route struct {
	// Pattern is a pattern of [http.ServeMux] with a method and without the
	// API version, such as "GET /services/{id}".
	Pattern string
	// Role is the lowest role that may use the route. Required.
	Role Role
	// ForOperator, if not nil, reports whether an operator may make this request of a route that
	// is for admins.
	ForOperator func(*http.Request) bool
	// Mutates marks a request that changes something: it is audited.
	Mutates bool
	// Stream removes the limit on the request's body, for archives and for
	// connections that become streams.
	Stream  bool
	DryRun  DryRun
	Handler http.Handler
}

// allows reports whether a caller with a role may make a request of the route.
func (r Route) allows(role Role, req *http.Request) bool {
	return role >= r.Role || role == Operator && r.ForOperator != nil && r.ForOperator(req)
}

// check returns an error if the route is not valid.
func (r Route) check() error {
	method, path, ok := strings.Cut(r.Pattern, " ")
	switch {
	case !ok || method == "" || !strings.HasPrefix(path, "/"):
		return fmt.Errorf("route %q: want METHOD /path", r.Pattern)
	case r.Role <= Nobody || r.Role > Admin:
		return fmt.Errorf("route %q: no role", r.Pattern)
	case r.Handler == nil:
		return fmt.Errorf("route %q: no handler", r.Pattern)
	case !r.Mutates && method != http.MethodGet && method != http.MethodHead && r.Role < Operator:
		return fmt.Errorf("route %q: only GET and HEAD are open to viewers", r.Pattern)
	}
	return nil
}
