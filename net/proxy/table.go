package proxy

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"

	"skep/store/httpspec"
)

// table finds the route of a host and a path. It is not changed once it is in use.
type table struct {
	exact map[string]*site
	// below has the wildcards, by the name after "*.".
	below map[string]*site
}

// site is a host with its routes.
type site struct {
	// certificate is a key of [Config.Certificates], and "" if TLS is off.
	certificate string
	// routes are sorted by their number of segments, the longest first.
	routes []*route
	// redirect is set, instead of routes, if the host leads to the first one of that route.
	redirect *route
}

type route struct {
	*Route
	segments []string // of Path

	pool    *ConnPool
	counter *counter // of its service
	own     *routeCounter
	sticky  *sticky       // nil without a cookie
	limiter *limiter      // nil without a rate limit
	gap     *gap          // nil unless InGap is set
	login   chan struct{} // full while one of its passwords is checked
	// authorizerChecks is set once its authorizer is known to be no catch-all site.
	authorizerChecks atomic.Bool
}

func (r *route) guarded() bool { return r.Auth != "" || r.AuthHost != "" || len(r.Allow) > 0 }

// newTable returns the table, and its routes in the order of the given ones.
func newTable(routes []Route) (*table, []route) {
	t := &table{exact: make(map[string]*site, len(routes)), below: map[string]*site{}}
	all := make([]route, len(routes))
	for i := range routes {
		r := &all[i]
		r.Route = &routes[i]
		r.segments = strings.FieldsFunc(r.Path, func(c rune) bool { return c == '/' })
		for _, host := range r.Hosts {
			t.claim(host, r).add(r)
		}
		for _, host := range r.Redirects {
			if s := t.claim(host, r); s.redirect == nil && len(s.routes) == 0 && len(r.Hosts) > 0 {
				s.redirect = r
			}
		}
	}
	return t, all
}

// claim returns the site of a host. The first route of a host decides about its certificate.
func (t *table) claim(host string, r *route) *site {
	sites, name := t.exact, host
	if httpspec.Wildcard(host) {
		sites, name = t.below, host[len("*."):]
	}
	if sites[name] == nil {
		sites[name] = &site{certificate: r.Certificate(host)}
	}
	return sites[name]
}

func (s *site) add(r *route) {
	taken := slices.ContainsFunc(s.routes, func(other *route) bool { return other.Path == r.Path })
	wouldBeClear := s.certificate == "" && r.TLS != httpspec.Off
	if taken || wouldBeClear || s.redirect != nil {
		return
	}
	s.routes = append(s.routes, r)
	slices.SortStableFunc(s.routes, func(a, b *route) int { return cmp.Compare(len(b.segments), len(a.segments)) })
}

// site returns the site of a name from [splitHost], or nil.
func (t *table) site(name string) *site {
	if s := t.exact[name]; s != nil {
		return s
	}
	if label, parent, ok := strings.Cut(name, "."); ok && label != "" {
		return t.below[parent]
	}
	return nil
}

// splitHost reads a Host header. The name is spelt like those of routes. The port is empty, or digits
// after a colon.
func splitHost(host string) (name, port string, ok bool) {
	name = host
	if i := strings.LastIndexByte(host, ':'); i > strings.LastIndexByte(host, ']') {
		name, port = host[:i], host[i:]
		if len(port) > len(":65535") || strings.ContainsFunc(port[1:], func(c rune) bool { return c < '0' || c > '9' }) {
			return "", "", false
		}
		port = strings.TrimSuffix(port, ":")
	}
	if strings.HasPrefix(name, "[") && strings.HasSuffix(name, "]") {
		a, err := netip.ParseAddr(name[1 : len(name)-1])
		return a.Unmap().String(), port, err == nil && a.Is6() && a.Zone() == ""
	}
	odd := func(c rune) bool { return !alphanumeric(c) && c != '.' && c != '-' && c != '_' }
	if len(name) > 254 || strings.ContainsFunc(name, odd) {
		return "", "", false
	}
	return strings.ToLower(strings.TrimSuffix(name, ".")), port, true
}

func joinHost(name, port string) string {
	if strings.Contains(name, ":") {
		return "[" + name + "]" + port
	}
	return name + port
}

func alphanumeric(c rune) bool {
	return 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || '0' <= c && c <= '9'
}

func contains(ranges []netip.Prefix, a netip.Addr) bool {
	return slices.ContainsFunc(ranges, func(p netip.Prefix) bool { return p.Contains(a) })
}
