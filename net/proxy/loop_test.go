package proxy_test

import (
	"net/netip"
	"testing"

	pt "skep/net/proxy/proxytest"
)

func TestTroubles_ReportARedirectLoop(t *testing.T) {
	for name, c := range map[string]struct {
		header   []string
		trusted  []netip.Prefix
		requests int
		loops    bool
	}{
		"a CDN":                    {header: []string{"X-Forwarded-Proto: https"}, requests: 20, loops: true},
		"the standard header":      {header: []string{`Forwarded: for=192.0.2.1;Proto="https"`}, requests: 20, loops: true},
		"a CDN without the scheme": {header: []string{"X-Forwarded-For: 192.0.2.1"}, requests: 20, loops: true},
		"a trusted CDN":            {header: []string{"X-Forwarded-Proto: https"}, trusted: []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")}, requests: 20},
		"a visitor without TLS":    {header: []string{"X-Forwarded-For: 192.0.2.1", "X-Forwarded-Proto: http"}, requests: 20},
		"a direct visitor":         {requests: 20},
		"a stray header":           {header: []string{"X-Forwarded-Proto: https"}, requests: 2},
	} {
		t.Run(name, func(t *testing.T) {
			route := pt.Route("a.test", "/", pt.Backend(t, pt.Says("hello")))
			config := pt.Config(route)
			config.Trusted = c.trusted
			s := serve(t, config)
			for range c.requests {
				local(t).ask("GET /", append(c.header, "Host: a.test")...)
			}
			pt.Equal(t, "a loop is reported", len(s.Troubles().Refusals) == 1, c.loops)
		})
	}
}
