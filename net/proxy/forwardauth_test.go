package proxy_test

import (
	"net/http"
	"testing"

	pt "skep/net/proxy/proxytest"
)

// A wildcard would stand in for a route that is missing, and its ordinary page would admit everybody.
func TestForwardAuth_DoesNotAskAWildcard(t *testing.T) {
	pages := pt.Backend(t, pt.Says("page"))
	s := serve(t, plain(pt.Route("*.a.test", "/", pages), labelled(pt.Route("wiki.a.test", "/", pages), "forward-auth=http://login.a.test/")))
	pt.Equal(t, "without the route that was meant", local(t).ask("GET /", "Host: wiki.a.test"), "503")
	contains(t, "cause", lastRequest(t, s).Cause, "no route")
}

func TestForwardAuth_AsksWithCredentialsAndWithoutConditions(t *testing.T) {
	authorizer := pt.Backend(t, func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.Header.Get("Authorization") != "Bearer outer":
			w.WriteHeader(http.StatusUnauthorized)
		case r.Header.Get("If-None-Match") != "" || r.Header.Get("Range") != "":
			w.WriteHeader(http.StatusNotModified)
		default:
			w.Header().Set("Authorization", "Bearer inner")
		}
	})
	app := labelled(pt.Route("a.test", "/", pt.Backend(t, echoRequest)), "forward-auth=http://auth.test/", "forward-auth-headers=Authorization")
	serve(t, plain(app, pt.Route("auth.test", "/", authorizer)))
	for _, header := range []string{"Accept: */*", "If-None-Match: *", "Range: bytes=100-"} {
		got := local(t).ask("PUT /", "Host: a.test", "Authorization: Bearer outer", header)
		contains(t, header, got, "Bearer inner|", "!outer", header)
	}
}

func TestForwardAuth_GetsWhatIsMeantForTheProxy(t *testing.T) {
	authorizer := pt.Backend(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Proxy-Authorization") != "Basic sesame" {
			w.Header().Set("Proxy-Authenticate", "Basic")
			w.WriteHeader(http.StatusProxyAuthRequired)
		}
	})
	app := labelled(pt.Route("a.test", "/", pt.Backend(t, echoRequest)), "forward-auth=https://auth.test/")
	serve(t, pt.Config(app, pt.Route("auth.test", "/", authorizer)))
	contains(t, "without it", fetch(t, "GET", "/"), "407", "Proxy-Authenticate:[Basic]")
	contains(t, "with it", fetch(t, "GET", "/", "Proxy-Authorization: Basic sesame"), "200", "!sesame")
}
