package proxy_test

import (
	"fmt"
	"net/http"
	"strings"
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

func TestForwardAuth_TellsSitesFromServicesThatCheck(t *testing.T) {
	const page = "<!doctype html><title>Shop</title>"
	onlyAtURL := func(text string) http.HandlerFunc {
		mux := http.NewServeMux()
		mux.Handle("/auth", pt.Says(text))
		return mux.ServeHTTP
	}
	byPage := func(w http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(r.Header.Get("X-Forwarded-Uri"), "/admin") && r.Header.Get("Cookie") == "" {
			w.WriteHeader(http.StatusUnauthorized)
		}
		fmt.Fprint(w, page)
	}
	s, secret := serve(t, plain()), pt.Backend(t, pt.Says("secret"))
	for name, c := range map[string]struct {
		url, host, path, service string
		answer                   http.HandlerFunc
		want                     string
	}{
		"the host's catch-all has the URL": {"a.test/auth", "a.test", "/", "front", onlyAtURL("hello"), "503"},
		"the URL is the host's front page": {"a.test/", "a.test", "/", "front", pt.Says("hello"), "503"},
		"the guarded service itself":       {"b.test/auth", "b.test", "/auth", "shop", pt.Says("hello"), "503"},
		"another site has the URL":         {"b.test/auth", "b.test", "/", "front", onlyAtURL(page), "503"},
		"another site's front page":        {"b.test/", "b.test", "/", "front", pt.Says(page), "503"},
		"a site that checks its own users": {"a.test/auth", "a.test", "/", "shop", byPage, "secret"},
		"a filter with a host":             {"b.test/auth", "b.test", "/", "filter", onlyAtURL("OK"), "secret"},
		"a filter with a path":             {"a.test/auth", "a.test", "/auth", "filter", pt.Says("OK"), "secret"},
	} {
		guarded, asked := labelled(pt.Route("a.test", "/admin", secret), "forward-auth=http://"+c.url), pt.Route(c.host, c.path, pt.Backend(t, c.answer))
		guarded.Service, asked.Service, asked.Port = "shop", c.service, guarded.Port
		s.Set(plain(guarded, asked))
		pt.Equal(t, name, local(t).ask("GET /admin", "Host: a.test", "Cookie: a=b"), c.want)
	}
}

func TestForwardAuth_DoesNotBelieveASiteThatWasEmpty(t *testing.T) {
	site := http.NewServeMux()
	wiki := labelled(pt.Route("wiki.test", "/", pt.Backend(t, pt.Says("secret"))), "forward-auth=http://a.test/auth")
	serve(t, plain(wiki, pt.Route("a.test", "/", pt.Backend(t, site.ServeHTTP))))
	pt.Equal(t, "while it is empty", local(t).ask("GET /", "Host: wiki.test"), "404")
	site.Handle("/", pt.Says("front page"))
	pt.Equal(t, "once it has a page", local(t).ask("GET /", "Host: wiki.test"), "503")
}
