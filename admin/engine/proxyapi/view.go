package proxyapi

import (
	"cmp"
	"crypto/x509"
	"encoding/pem"
	"slices"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
	"skep/store"
	"skep/store/httproute"
	"skep/store/httpspec"
	"skep/store/object"
)

// View returns the state of the proxy as far as the store has it: without counts of requests.
func View(s *store.Snapshot, now time.Time) api.HTTPStatus {
	v := viewer{Draft: httproute.Draft{State: s}, now: now, served: map[string][]servedRoute{}, shown: map[string]bool{}}
	v.status = api.HTTPStatus{Nodes: []api.HTTPNode{}, Routes: []api.HTTPRoute{}, Certificates: []api.HTTPCertificate{}}
	if p, ok := s.Proxies.Get(object.ProxyID); ok {
		v.addSettings(p)
	}
	var routed []*object.Service
	for svc := range s.Services.All() {
		if len(httproute.Routes(s, svc)) > 0 {
			routed = append(routed, svc)
		}
	}
	slices.SortStableFunc(routed, func(a, b *object.Service) int { return a.CreatedAt.Compare(b.CreatedAt) })
	for _, svc := range routed {
		v.addService(svc)
	}
	v.noteAuthorizers()
	slices.SortStableFunc(v.status.Routes, func(a, b api.HTTPRoute) int {
		return cmp.Or(cmp.Compare(a.Hosts[0], b.Hosts[0]), cmp.Compare(a.Path, b.Path))
	})
	slices.SortStableFunc(v.status.Certificates, func(a, b api.HTTPCertificate) int { return cmp.Compare(a.Host, b.Host) })
	return v.status
}

type viewer struct {
	httproute.Draft
	now    time.Time
	status api.HTTPStatus
	// served are the routes of older services by host, and shown the hosts that have a certificate in status.
	served map[string][]servedRoute
	shown  map[string]bool
	// routes are those of status, before that is sorted.
	routes []servedRoute
	// changed is when the settings were last written.
	changed time.Time
}

type servedRoute struct {
	route   *httpspec.Route
	service string
}

func (v *viewer) addSettings(p *object.Proxy) {
	v.status.Enabled, v.changed = p.Enabled, p.UpdatedAt
	v.status.Settings = api.HTTPSettings{Email: p.Email, Directory: p.Directory, Constraints: p.Constraints, Trusted: p.Trusted, SelfCheck: !p.NoSelfCheck}
	v.status.Settings.Balancers = p.Balancers
	v.status.Settings.HealthPath = p.HealthPath
	v.status.Settings.LogSize = p.LogSize
	v.addAuthority(p)
	if !p.Enabled {
		return
	}
	for n := range v.State.Nodes.All() {
		if httproute.Runs(v.State, n) {
			up := n.Status.State == swarm.NodeStateReady
			v.status.Nodes = append(v.status.Nodes, api.HTTPNode{ID: n.ID, Name: cmp.Or(n.Description.Hostname, n.ID), Up: up, Outdated: outdatedFor(v.State, n)})
		}
	}
	slices.SortStableFunc(v.status.Nodes, func(a, b api.HTTPNode) int { return cmp.Compare(a.Name, b.Name) })
}

func (v *viewer) addService(svc *object.Service) {
	backends := backendsOf(v.State, svc)
	for _, r := range httproute.Routes(v.State, svc) {
		shown := api.HTTPRoute{
			Service: svc.Spec.Name, ServiceID: svc.ID, Name: r.Name, Hosts: r.Hosts, Redirects: append([]string{}, r.Redirects...),
			Path: r.Path, Port: r.Port, TLS: string(r.TLS), Restricted: len(r.Allow) > 0, Auth: r.Auth != "", Backends: backends,
			ForwardAuth: r.AuthHost != "", Maintenance: r.Maintenance != "",
		}
		_, usersErr := v.Users(svc.Spec.Annotations, &r)
		if err := cmp.Or(v.serve(svc, &r), usersErr); err != nil {
			shown.Error = err.Error()
		}
		v.status.Routes = append(v.status.Routes, shown)
		v.routes = append(v.routes, servedRoute{&r, svc.Spec.Name})
		for _, host := range r.Names() {
			if r.TLS != httpspec.Off && v.status.Enabled && !v.shown[host] {
				v.shown[host] = true
				v.status.Certificates = append(v.status.Certificates, v.certificate(svc, &r, host))
			}
		}
	}
}

// serve notes a route, and returns its conflict with an older one. Two requests at the same time, or an
// automatic rollback, can leave one.
func (v *viewer) serve(svc *object.Service, r *httpspec.Route) (conflict error) {
	for _, host := range r.Names() {
		for _, other := range v.served[host] {
			conflict = cmp.Or(conflict, r.Beside(other.route, "service "+other.service))
		}
	}
	for _, host := range r.Names() {
		v.served[host] = append(v.served[host], servedRoute{r, svc.Spec.Name})
	}
	return conflict
}

func backendsOf(s *store.Snapshot, svc *object.Service) (n int) {
	for t := range s.Tasks.By(store.ByService, svc.ID) {
		if t.Status.State != swarm.TaskStateRunning || object.Ended(t.DesiredState) || t.Leaving {
			continue
		}
		node, ok := s.Nodes.Get(t.NodeID)
		if rev := s.Revision(t.ServiceID, t.SpecVersion); ok && node.Status.State != swarm.NodeStateDown && rev != nil && len(rev.Routed) > 0 {
			n++
		}
	}
	return n
}

func (v *viewer) certificate(svc *object.Service, r *httpspec.Route, host string) api.HTTPCertificate {
	c := api.HTTPCertificate{Host: host, Source: string(r.TLS), Service: svc.Spec.Name}
	var leaf *x509.Certificate
	if r.TLS == httpspec.FromSecret {
		c.Source += ":" + r.Secret
		pair, err := v.KeyPair(svc.Spec.Annotations, r)
		if err == nil && pair.Leaf.VerifyHostname(host) != nil {
			c.Error = "the certificate in secret " + r.Secret + " is not valid for this host name"
		} else if leaf = pair.Leaf; err != nil {
			c.Error = err.Error()
		}
	} else if stored, ok := v.State.Certificates.Get(r.Certificate(host)); ok {
		leaf, c.Error = leafOf(stored.Chain), stored.Error
		c.Asked = stored.Asked != 0
		if next := max(stored.RenewAt, stored.NotUntil); next != 0 {
			c.Next = time.Unix(0, next).UTC()
		}
	}
	switch {
	case leaf != nil:
		c.State, c.NotAfter, c.Issuer = stateOf(leaf, v.now), leaf.NotAfter, leaf.Issuer.CommonName
	case c.Error != "":
		c.State = api.CertificateFailed
	default:
		c.State, c.Wanted = api.CertificatePending, slices.MaxFunc([]time.Time{svc.UpdatedAt, v.changed}, time.Time.Compare)
	}
	return c
}

// leafOf returns the first certificate of a chain, or nil if that is missing or invalid.
func leafOf(chain []byte) *x509.Certificate {
	block, _ := pem.Decode(chain)
	if block == nil {
		return nil
	}
	leaf, _ := x509.ParseCertificate(block.Bytes)
	return leaf
}

func stateOf(leaf *x509.Certificate, now time.Time) string {
	switch left := leaf.NotAfter.Sub(now); {
	case left < 0:
		return api.CertificateExpired
	case left < leaf.NotAfter.Sub(leaf.NotBefore)/6:
		return api.CertificateExpiring
	}
	return api.CertificateValid
}
