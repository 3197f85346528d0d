package proxyapi

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"skep/admin/api"
	"skep/admin/problems/problemstest"
)

func TestHTTPRoutes_SitesThatAreNotServed(t *testing.T) {
	f := problemstest.Well()
	certificate := func(c api.HTTPCertificate) func(*api.HTTPStatus) {
		c.Host = "a.test"
		return func(s *api.HTTPStatus) { s.Certificates = append(s.Certificates, c) }
	}
	for i, c := range []struct {
		change func(*api.HTTPStatus)
		want   string
	}{
		{certificate(api.HTTPCertificate{State: api.CertificateValid}), ""},
		{certificate(api.HTTPCertificate{State: api.CertificatePending, Wanted: f.Now.Add(-time.Minute)}), ""},
		{certificate(api.HTTPCertificate{State: api.CertificatePending, Wanted: f.Now.Add(-time.Hour)}), "a.test has no certificate: the leader"},
		{certificate(api.HTTPCertificate{State: api.CertificateFailed, Error: "no record", Next: f.Now.Add(time.Hour)}), "no record  [the next attempt is at"},
		{certificate(api.HTTPCertificate{State: api.CertificateValid, Error: "refused"}), "a.test could not be renewed: refused"},
		{certificate(api.HTTPCertificate{State: api.CertificateExpired, Source: "auto"}), "skep http renew 'a.test'"},
		{certificate(api.HTTPCertificate{State: api.CertificateExpiring, Error: "refused"}), "UTC  [it could not be renewed: refused]"},
		{certificate(api.HTTPCertificate{State: api.CertificateExpired, Source: "secret:s"}), "skep secret update"},
		{func(s *api.HTTPStatus) { s.Enabled = false }, "the proxy is not enabled  [services with routes: web]"},
		{func(s *api.HTTPStatus) { s.Enabled, s.Routes = false, nil }, ""},
		{func(s *api.HTTPStatus) { s.Nodes[0].Up = false }, "no node that is up runs the HTTP proxy"},
		{func(s *api.HTTPStatus) { s.Routes[1].Error = "in use" }, "a route of service web is not served: in use"},
	} {
		status := &api.HTTPStatus{Enabled: true, Nodes: []api.HTTPNode{{Up: true}}, Routes: []api.HTTPRoute{{Service: "web"}, {Service: "web"}}}
		c.change(status)
		if got := httpRoutes(f, status); len(got) != min(1, len(c.want)) || !strings.Contains(fmt.Sprint(got), c.want) {
			t.Errorf("case %d: got %v, want %q", i, got, c.want)
		}
	}
}

func TestOutdatedProxies_NamesAProxyThatIsOutOfDate(t *testing.T) {
	f := problemstest.Well()
	status := &api.HTTPStatus{Enabled: true}
	status.Nodes = append(status.Nodes, api.HTTPNode{ID: f.Nodes[1].ID, Name: "m2", Outdated: []string{"shop"}})
	got := strings.Join(problemstest.Said(problemstest.Finding(outdatedProxies(f, status))), "; ")
	if !strings.Contains(got, "the HTTP proxy on m2 is out of date; the proxy has missed changes to shop,") {
		t.Errorf("got %q", got)
	}
}
