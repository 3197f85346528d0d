package problems_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"skep/admin/httpview"
	"skep/admin/problems"
)

func TestFind_SitesThatAreNotServed(t *testing.T) {
	f := well()
	certificate := func(c httpview.Certificate) func(*httpview.Status) {
		c.Host = "a.test"
		return func(s *httpview.Status) { s.Certificates = append(s.Certificates, c) }
	}
	for i, c := range []struct {
		change func(*httpview.Status)
		want   string
	}{
		{certificate(httpview.Certificate{State: httpview.Valid}), ""},
		{certificate(httpview.Certificate{State: httpview.Pending, Wanted: f.Now.Add(-time.Minute)}), ""},
		{certificate(httpview.Certificate{State: httpview.Pending, Wanted: f.Now.Add(-time.Hour)}), "a.test has no certificate: the leader"},
		{certificate(httpview.Certificate{State: httpview.Failed, Error: "no record", Next: f.Now.Add(time.Hour)}), "no record  [the next attempt is at"},
		{certificate(httpview.Certificate{State: httpview.Valid, Error: "refused"}), "a.test could not be renewed: refused"},
		{certificate(httpview.Certificate{State: httpview.Expired, Source: "auto"}), "skep http renew 'a.test'"},
		{certificate(httpview.Certificate{State: httpview.Expiring, Error: "refused"}), "UTC  [it could not be renewed: refused]"},
		{certificate(httpview.Certificate{State: httpview.Expired, Source: "secret:s"}), "skep secret update"},
		{func(s *httpview.Status) { s.Enabled = false }, "the proxy is not enabled  [the services are web]"},
		{func(s *httpview.Status) { s.Enabled, s.Routes = false, nil }, ""},
		{func(s *httpview.Status) { s.Nodes[0].Up = false }, "no node that is up runs the HTTP proxy"},
		{func(s *httpview.Status) { s.Nodes[0].Lacks = []string{"it answers 403"} }, "is too old for settings of the proxy"},
		{func(s *httpview.Status) { s.Routes[1].Error = "in use" }, "a route of service web is not served: in use"},
	} {
		f.HTTP = &httpview.Status{Enabled: true, Nodes: []httpview.Node{{Up: true}}, Routes: []httpview.Route{{Service: "web"}, {Service: "web"}}}
		c.change(f.HTTP)
		if got := problems.Find(f); len(got) != min(1, len(c.want)) || !strings.Contains(fmt.Sprint(got), c.want) {
			t.Errorf("case %d: got %v, want %q", i, got, c.want)
		}
	}
}
