package dashboard_test

import (
	"fmt"
	"strconv"
)

// sites is a reply to GET /skep/http. It takes whether the proxy is enabled, the ID of the service blog, and an error.
const sites = `{"Enabled": %t, "Nodes": [{"Name": "m1", "Up": true}, {"Name": "w1"}], "Routes": [
	{"Service": "blog", "ServiceID": %q, "Hosts": ["blog.example.com", "*.blog.example.com"], "Redirects": ["www.example.com"],
		"Path": "/", "Port": 80, "TLS": "auto", "Backends": 2, "Recent": [0, 19499, 0, 500, 1]},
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
	b.see("tr", "www.example.com redirects hereblog802valid20,0002.5%<0.1%", "not served "+hostile, "R1115 Mar 2030", "www.example.comfailedauto"+hostile)
	b.see(".warning", "w1 (down)")
	b.until("[...document.querySelectorAll('.hosts a')].map((a) => a.href).join() === 'https://blog.example.com/,http://[fd00::1]/admin'")
	b.until("!window.ran && document.images.length === 1")
	b.look("routes")
	b.press("td a.named", "blog")
	b.see("dd a[target=_blank]", "https://blog.example.com")
	b.look("service-routes")
}
