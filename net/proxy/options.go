package proxy

import (
	"crypto/sha256"
	"encoding/hex"
	"net/http"
	"net/netip"
	"strings"

	"skep/store/httpspec"
)

// This file implements the options of a route that change headers: setting and removing headers of requests and
// responses, HSTS, and the cookie for sticky sessions.

// sameHeader reports whether a backend could confuse two header names. CGI and similar interfaces map X-User and X_User
// to the same variable, so a client could use one spelling to forge the other.
func sameHeader(a, b string) bool {
	return len(a) == len(b) && strings.EqualFold(dashed(a), dashed(b))
}

func dashed(name string) string {
	return strings.Map(func(c rune) rune {
		if alphanumeric(c) {
			return c
		}
		return '-'
	}, name)
}

// removeHeader removes a client's header in all of its spellings.
func removeHeader(h http.Header, name string) {
	for other := range h {
		if sameHeader(name, other) {
			delete(h, other)
		}
	}
}

func setRequestHeaders(h http.Header, headers []httpspec.Header) {
	for _, set := range headers {
		removeHeader(h, set.Name)
	}
	for _, set := range headers {
		setHeader(h, set)
	}
}

func setHeader(h http.Header, set httpspec.Header) {
	h[set.Name] = nil // unlike a deletion, this also keeps the server from adding its own
	if set.Value != "" {
		h[set.Name] = []string{set.Value}
	}
}

// onlyForTasks reports whether a route's response header applies only to the responses of its tasks, and not to those of
// the proxy itself or of forward authentication. For example, a cache would otherwise keep a 502 or a redirect to a
// login page for as long as the site's own pages.
func onlyForTasks(name string) bool {
	switch name {
	case "Expires", "Surrogate-Control", "Content-Type", "Content-Encoding", "Content-Disposition", "Location", "Set-Cookie", "Www-Authenticate":
		return true
	}
	return strings.HasSuffix(name, "Cache-Control") // also those for a CDN
}

// decorate adds the route's response headers, HSTS and pending cookies to a response, whether a task or the proxy has
// made it.
func (x *exchange) decorate(h http.Header) {
	r := x.route
	if r == nil {
		return
	}
	for _, set := range r.ResponseHeaders {
		if x.ofTask || !onlyForTasks(set.Name) {
			setHeader(h, set)
		}
	}
	if r.HSTS != "" && x.secure() { // RFC 6797, 7.2
		h["Strict-Transport-Security"] = []string{r.HSTS}
	}
	if len(x.cookies) > 0 {
		h["Set-Cookie"] = append(h["Set-Cookie"], x.cookies...)
	}
}

// sticky is the cookie that keeps a client with one backend of a route. Its name and values are hashes of the route and
// the backends' addresses, so the proxies of all nodes agree on them without sharing state.
type sticky struct {
	name     string
	backends map[string]netip.AddrPort // by value
}

func newSticky(r *Route) *sticky {
	s := &sticky{name: "skep-" + digest(r.Service + "/" + r.Name)[:8], backends: map[string]netip.AddrPort{}}
	for _, b := range r.Backends {
		s.backends[s.value(b)] = b
	}
	return s
}

func (s *sticky) value(b netip.AddrPort) string { return digest(s.name + b.String()) }

func digest(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:8])
}

// wanted returns the backend that a request's cookie names, or the zero value. s may be nil.
func (s *sticky) wanted(r *http.Request) (b netip.AddrPort) {
	if s == nil {
		return b
	}
	if c, err := r.Cookie(s.name); err == nil {
		b = s.backends[c.Value]
	}
	return b
}

// stick tells the client to come back to a backend.
func (x *exchange) stick(r *route, b netip.AddrPort) {
	cookie := r.sticky.name + "=" + r.sticky.value(b) + "; Path=" + r.Path + "; HttpOnly; SameSite=" + r.Sticky
	if x.secure() {
		cookie += "; Secure"
	}
	x.cookies = append(x.cookies, cookie)
}
