package proxy_test

import (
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
