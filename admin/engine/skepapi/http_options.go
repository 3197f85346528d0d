package skepapi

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

// The format levels of the proxy, of its options, and of compression, rate limits and maintenance.
const (
	proxyFormat    object.Format = 3
	optionsFormat  object.Format = 4
	deliveryFormat object.Format = 5
)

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

// noteOlderNodes says what the nodes of earlier versions can't do.
func (v *httpViewer) noteOlderNodes() {
	options, delivery := v.lackedOptions(), v.lackedDelivery()
	for i, shown := range v.status.Nodes {
		n, ok := v.State.Nodes.Get(shown.ID)
		if !ok || object.FormatOf(&n.Description) >= deliveryFormat {
			continue
		}
		lacks := delivery
		if object.FormatOf(&n.Description) < optionsFormat {
			lacks = slices.Concat(options, delivery)
		}
		v.status.Nodes[i].Lacks = lacks[:min(len(lacks), 10)]
	}
}

func (v *httpViewer) lackedDelivery() (lacks []string) {
	for _, served := range v.routes {
		r := served.route
		if r.Maintenance != "" {
			lacks = append(lacks, fmt.Sprintf("it answers 403 in place of the page of %s of service %s", r.Label("maintenance"), served.service))
		}
		if r.Rate > 0 {
			lacks = append(lacks, fmt.Sprintf("it ignores %s of service %s", r.Label("rate-limit"), served.service))
		}
		if r.Compress {
			lacks = append(lacks, fmt.Sprintf("it ignores %s of service %s", r.Label("compress"), served.service))
		}
	}
	return lacks
}

func (v *httpViewer) lackedOptions() (lacks []string) {
	for _, served := range v.routes {
		if r := served.route; r.NeedsOptions() {
			lacks = append(lacks, fmt.Sprintf("it answers 403 for %s of service %s", r.Hosts[0]+strings.TrimSuffix(r.Path, "/"), served.service))
		} else if r.Sticky != "" {
			lacks = append(lacks, fmt.Sprintf("it ignores %s of service %s", r.Label("sticky"), served.service))
		}
	}
	s := &v.status.Settings
	if len(s.Balancers) > 0 {
		lacks = slices.Insert(lacks, 0, "it refuses connections with the PROXY protocol")
	}
	if s.HealthPath != "" {
		lacks = append(lacks, "it does not answer at "+s.HealthPath)
	}
	if s.LogSize > 0 {
		lacks = append(lacks, "it keeps no access log on disk")
	}
	return lacks
}

// noteAuthorizers names the routes whose forward authentication leads nowhere. The services of a stack
// are deployed in any order, so the deploy can't refuse them.
func (v *httpViewer) noteAuthorizers() {
	for i, served := range v.routes {
		if err := v.checkAuthorizer(served.service, served.route); err != nil && v.status.Routes[i].Error == "" {
			v.status.Routes[i].Error = err.Error()
		}
	}
}

func (v *httpViewer) checkAuthorizer(service string, r *httpspec.Route) error {
	if r.AuthHost == "" {
		return nil
	}
	if svc, err := v.State.Services.Find(service); err == nil {
		if gone, lacks := httproute.LacksAuthorizer(v.State, svc, r); lacks {
			return fmt.Errorf("label %s: the route of %s%s was removed, so nobody is admitted", r.Label("forward-auth"), r.AuthHost, gone)
		}
	}
	path, _, _ := strings.Cut(r.AuthTarget, "?")
	var best *httpspec.Route
	for _, c := range v.served[r.AuthHost] { // as in the proxy, a wildcard does not count
		has := strings.HasPrefix(path+"/", strings.TrimSuffix(c.route.Path, "/")+"/") && !slices.Contains(c.route.Redirects, r.AuthHost)
		if has && (best == nil || len(c.route.Path) > len(best.Path)) {
			best = c.route
		}
	}
	switch {
	case best == nil:
		return fmt.Errorf("label %s: no route of this swarm has %s%s", r.Label("forward-auth"), r.AuthHost, path)
	case best.Auth != "" || best.AuthHost != "":
		return fmt.Errorf("label %s: the route of %s%s needs authentication itself", r.Label("forward-auth"), r.AuthHost, path)
	}
	return nil
}
