package proxyapi

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"skep/admin/api"
	"skep/store/httproute"
	"skep/store/httpspec"
	"skep/store/object"
)

// This file has three parts of "skep http": it validates the proxy's settings for load balancers and the access log,
// and it adds two kinds of warnings to the proxy's status. One is for nodes whose version of Skep is too old for a
// setting or a label. The other is for routes whose forward authentication cannot work.

const (
	minLogSize = 1 << 20
	maxLogSize = 64 << 30
)

// applyOptions changes the settings for balancers and for the access log.
func applyOptions(p *object.Proxy, c api.HTTPChange) error {
	var errs [3]error
	if c.Balancers != nil {
		p.Balancers, errs[0] = parseRanges("proxy-protocol", *c.Balancers)
	}
	if c.HealthPath != nil {
		p.HealthPath = *c.HealthPath
		if _, err := httpspec.ParseTarget(p.HealthPath); p.HealthPath != "" && (err != nil || strings.Contains(p.HealthPath, "?")) {
			errs[1] = fmt.Errorf("health-path: %.100q is not a path such as /healthz, without a query", p.HealthPath)
		}
	}
	if c.LogSize != nil {
		p.LogSize = *c.LogSize
		if p.LogSize != 0 && (p.LogSize < minLogSize || p.LogSize > maxLogSize) {
			errs[2] = errors.New("access-log: want a size from 1MB to 64GB, or 0 for none")
		}
	}
	return errors.Join(errs[:]...)
}

// noteAuthorizers sets the error of each route whose forward authentication cannot work. With that feature the proxy
// asks another route, the authorizer, whether to admit a request. The services of a stack are deployed in any order,
// so a deploy cannot refuse a route whose authorizer is missing.
func (v *viewer) noteAuthorizers() {
	for i, served := range v.routes {
		if err := v.checkAuthorizer(served.service, served.route); err != nil && v.status.Routes[i].Error == "" {
			v.status.Routes[i].Error = err.Error()
		}
	}
}

// checkAuthorizer returns an error if the authorizer of r was removed, does not exist, or needs authentication
// itself.
func (v *viewer) checkAuthorizer(service string, r *httpspec.Route) error {
	if r.AuthHost == "" {
		return nil
	}
	if svc, err := v.State.Services.Find(service); err == nil {
		if formerPath, lacks := httproute.LacksAuthorizer(v.State, svc, r); lacks {
			return fmt.Errorf("label %s: the route of %s%s was removed, so all requests are denied", r.Label("forward-auth"), r.AuthHost, formerPath)
		}
	}
	path, _, _ := strings.Cut(r.AuthTarget, "?")
	var best *httpspec.Route                 // the matching route with the longest path
	for _, c := range v.served[r.AuthHost] { // as in the proxy, a wildcard does not count
		matches := strings.HasPrefix(path+"/", strings.TrimSuffix(c.route.Path, "/")+"/") && !slices.Contains(c.route.Redirects, r.AuthHost)
		if matches && (best == nil || len(c.route.Path) > len(best.Path)) {
			best = c.route
		}
	}
	switch {
	case best == nil:
		return fmt.Errorf("label %s: no route of this swarm serves %s%s", r.Label("forward-auth"), r.AuthHost, path)
	case best.Auth != "" || best.AuthHost != "":
		return fmt.Errorf("label %s: the route of %s%s needs authentication itself, so it cannot authenticate requests for another route", r.Label("forward-auth"), r.AuthHost, path)
	}
	return nil
}
