package proxyapi

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
	"skep/admin/problems"
	"skep/store"
)

// Problems returns those of the swarm's sites.
func Problems(f problems.Facts, s *store.Snapshot) []problems.Problem {
	status := View(s, f.Now)
	return slices.Concat(httpRoutes(f, &status), outdatedProxies(f, &status))
}

// orderTime is how long a host may wait for its first certificate before that is a problem.
const orderTime = 3 * time.Minute

// httpRoutes checks the swarm's HTTP proxy, which passes requests for a host name and a path (a route) to a service.
// It reports a proxy that is disabled, runs nowhere or is too old on a node, routes that are not served, and
// certificates that are missing or about to expire. A swarm without routes has none of these problems.
func httpRoutes(f problems.Facts, proxy *api.HTTPStatus) (all []problems.Problem) {
	switch {
	case len(proxy.Routes) == 0:
		return nil
	case !proxy.Enabled:
		return []problems.Problem{problems.New(problems.ProxyDisabled, "").
			WithDetails("services with routes: " + routedServices(proxy.Routes)).
			WithHint("skep http enable --email ADDRESS  # the proxy then uses ports 80 and 443 on the nodes")}
	case !f.Stale && !slices.ContainsFunc(proxy.Nodes, func(n api.HTTPNode) bool { return n.Up }):
		all = append(all, problems.New(problems.ProxyNowhere, "").
			WithDetails("the proxy's placement constraints are: "+strings.Join(proxy.Settings.Constraints, ", ")).
			WithHint("skep http enable --constraint ''  # runs it on all nodes"))
	}
	for _, r := range proxy.Routes {
		if r.Error != "" {
			all = append(all, problems.New(problems.RouteUnserved, r.Service, r.Error).WithPart(r.Name).WithHint("skep http ls  # shows all routes"))
		}
	}
	for _, c := range proxy.Certificates {
		if p, ok := siteCertificate(c, f.Now); ok {
			all = append(all, p)
		}
	}
	return all
}

// routedServices lists the first few services that have routes, and counts the rest.
func routedServices(routes []api.HTTPRoute) string {
	var names []string
	for _, r := range routes {
		names = append(names, r.Service)
	}
	slices.Sort(names)
	return problems.FirstNames(slices.Compact(names))
}

// siteCertificate returns the problem of a host's certificate, if it has one.
func siteCertificate(c api.HTTPCertificate, now time.Time) (p problems.Problem, found bool) {
	const when = time.DateTime + " MST"
	switch {
	case c.State == api.CertificateFailed:
		p = problems.New(problems.SiteUncertified, c.Host, c.Error).WithSince(c.Wanted)
	case c.State == api.CertificatePending && now.Sub(c.Wanted) > orderTime:
		p = problems.New(problems.SiteUncertified, c.Host, "the leader has not finished ordering it").WithSince(c.Wanted)
	case c.State == api.CertificateExpired:
		p = problems.New(problems.SiteExpired, c.Host, c.NotAfter.UTC().Format(when)).WithSince(c.NotAfter)
	case c.State == api.CertificateExpiring:
		p = problems.New(problems.SiteExpiring, c.Host, c.NotAfter.UTC().Format(when))
	case c.Error != "":
		p = problems.New(problems.SiteUnrenewed, c.Host, c.Error)
	default:
		return p, false
	}
	if c.Error != "" && !strings.Contains(p.What, c.Error) {
		p.Details = append(p.Details, "it could not be renewed: "+c.Error)
	}
	if c.Next.After(now) {
		p.Details = append(p.Details, "the next attempt is at "+c.Next.UTC().Format(when))
	}
	p.Hint = fmt.Sprintf("skep http renew '%s'  # tries again now, and shows the result", c.Host)
	if strings.HasPrefix(c.Source, "secret:") {
		p.Hint = fmt.Sprintf("skep secret update SECRET FILE  # with a new certificate; SECRET is the one that service %s names", c.Service)
	}
	return p, true
}

// outdatedProxies reports the HTTP proxies with stale routes. A proxy keeps serving while its node's main process is
// away, but learns of no changes to services then.
func outdatedProxies(f problems.Facts, status *api.HTTPStatus) (all []problems.Problem) {
	const most = 5
	if f.Stale {
		return nil
	}
	for _, proxy := range status.Nodes {
		i := slices.IndexFunc(f.Nodes, func(n swarm.Node) bool { return n.ID == proxy.ID })
		if len(proxy.Outdated) == 0 || i < 0 {
			continue
		}
		services := strings.Join(proxy.Outdated[:min(len(proxy.Outdated), most)], ", ")
		all = append(all, problems.New(problems.ProxyOutdated, proxy.Name).OnNode(proxy.Name).WithHint(problems.AbsentHint(f, f.Nodes[i])).
			WithDetails("the proxy has missed changes to "+services+", so requests to that node may fail until Skep is running and connected there again"))
	}
	return all
}
