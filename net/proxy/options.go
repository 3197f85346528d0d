package proxy

import (
	"crypto/sha256"
	"encoding/hex"
	"net/http"
	"net/netip"
	"strings"

	"skep/store/httpspec"
)

// sameHeader reports whether a backend could take one name for the other. CGI and its heirs don't tell
// dashes from other punctuation.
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

// onlyForTasks reports whether a label's header would spoil an answer of the proxy or of an authorizer. A cache
// would keep a 502 or a redirect to a login page for as long as the site's own pages.
func onlyForTasks(name string) bool {
	switch name {
	case "Expires", "Surrogate-Control", "Content-Type", "Content-Encoding", "Content-Disposition", "Location", "Set-Cookie", "Www-Authenticate":
		return true
	}
	return strings.HasSuffix(name, "Cache-Control") // also those for a CDN
}

// decorate adds what the labels ask for to a response of the route, whoever has made it.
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

// sticky has the cookie of a route. Name and values are derived, so that all nodes agree on them.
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
