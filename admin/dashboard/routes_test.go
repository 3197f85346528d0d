package dashboard_test

import (
	"fmt"
	"net/http"
	"strconv"

	"skep/appliance/e2e/nodetest"
)

// sites is a reply to GET /skep/http. It takes whether the proxy is enabled, the ID of the service blog, and an error.
const sites = `{"Enabled": %t, "Nodes": [{"Name": "m1", "Up": true}, {"Name": "w1"}], "Routes": [
	{"Service": "blog", "ServiceID": %q, "Hosts": ["blog.example.com", "*.blog.example.com"], "Redirects": ["www.example.com"],
		"Path": "/", "Port": 80, "TLS": "auto", "Backends": 2, "Recent": [0, 19499, 0, 500, 1], "Latency": {"P50": 3140000, "P95": 123000000}},
	{"Service": "tools", "Hosts": ["fd00::1"], "Path": "/admin", "Port": 8080, "TLS": "off", "Auth": true, "Recent": [0, 0, 0, 0, 0], "Error": %[3]s}
], "Certificates": [
	{"Host": "blog.example.com", "Source": "auto", "State": "valid", "Issuer": "R11", "NotAfter": "2030-03-15T12:00:00Z", "Next": "2030-02-15T12:00:00Z"},
	{"Host": "www.example.com", "Source": "auto", "State": "failed", "Error": %[3]s}
]}`

// routes ends on the view of the service blog.
func (m *manager) routes(b *browser) {
	serve := func(enabled bool) {
		m.sites.Store(new(fmt.Sprintf(sites, enabled, must(m.state.Snapshot().Services.Find("blog")).ID, strconv.Quote(hostile))))
	}
	serve(false)
	b.open("Routes")
	b.see(".command", "skep http enable")
	b.look("routes-off")
	serve(true)
	b.open("Stacks")
	b.open("Routes")
	b.see("tr", "www.example.com redirects hereblog802valid20,0002.5%<0.1%3.1 ms, 120 ms", "not served "+hostile, "R1115 Mar 2030", "www.example.comfailedauto"+hostile)
	b.see(".warning", "w1 (down)")
	b.until("[...document.querySelectorAll('.hosts a')].map((a) => a.href).join() === 'https://blog.example.com/,http://[fd00::1]/admin'")
	b.until("!window.ran && document.images.length === 1")
	b.look("routes")
	b.press("td a.named", "blog")
	b.see("dd a[target=_blank]", "https://blog.example.com")
	b.look("service-routes")
}

// routes has a service without tasks, so the proxy answers each request with an error.
func (s realSwarm) routes(b *browser) {
	s.skep.Run("http", "enable", "--directory", "https://127.0.0.1:1/unused")
	create := []string{"service", "create", "-d", "--name", "site", "--replicas", "0"}
	for _, label := range []string{"host=plain.test", "port=80", "tls=off", "safe.host=safe.test", "safe.port=80", "safe.tls=internal"} {
		create = append(create, "--label", "skep.http."+label)
	}
	s.docker.Run(append(create, "skep/hello")...)
	req := must(http.NewRequest(http.MethodGet, "http://127.0.0.1/", nil))
	req.Host = "plain.test"
	if !nodetest.Eventually(func() bool {
		resp, err := s.Node(b, "w1").Client().Do(req)
		return err == nil && resp.Body.Close() == nil && resp.StatusCode == http.StatusServiceUnavailable
	}) {
		b.Fatal("the proxy does not know the route")
	}
	b.open("Routes")
	b.see("tr:has([data-title='Errors (5xx)'] .bad)", "http://plain.test", "100%")
	b.see("tr", "safe.testvalidinternal")
	b.look("routes-real")
	b.press("td a.named", "site")
	b.see("dd a", "http://plain.test", "https://safe.test")
	s.docker.Run("service", "rm", "site")
	s.skep.Run("http", "disable")
}
