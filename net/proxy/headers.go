package proxy

import (
	"net/http"
	"net/netip"
	"slices"
	"strings"

	"golang.org/x/net/http/httpguts"
)

// forwardedFor returns the last address in X-Forwarded-For that is not a trusted proxy. What comes before
// it is the client's own claim. It returns the zero address, which no range contains, for nonsense.
func forwardedFor(h http.Header, peer netip.Addr, trusted []netip.Prefix) netip.Addr {
	lines := h["X-Forwarded-For"]
	if len(lines) == 0 {
		return peer
	}
	for _, text := range slices.Backward(strings.Split(strings.Join(lines, ","), ",")) {
		text = strings.TrimSpace(text)
		a, err := netip.ParseAddr(text)
		if err != nil {
			withPort, _ := netip.ParseAddrPort(text)
			a = withPort.Addr()
		}
		if peer = a.Unmap().WithZone(""); !contains(trusted, peer) {
			break
		}
	}
	return peer
}

// removeHopHeaders removes the headers that are about one connection.
func removeHopHeaders(h http.Header) {
	for _, line := range h["Connection"] {
		for name := range strings.SplitSeq(line, ",") {
			if name = strings.TrimSpace(name); !strings.EqualFold(name, "keep-alive") {
				h.Del(name)
			}
		}
	}
	for name := range h {
		switch name {
		case "Connection", "Proxy-Connection", "Keep-Alive", "Proxy-Authenticate", "Proxy-Authorization",
			"Te", "Trailer", "Transfer-Encoding", "Upgrade", "Http2-Settings":
			delete(h, name)
		}
	}
}

// aboutClient reports whether a backend could take a header for what a proxy says about the client. CGI
// and its heirs don't tell dashes from other punctuation.
func aboutClient(name string) (about, withDashes bool) {
	if name == "" || name[0] != 'X' && name[0] != 'F' {
		return false, false
	}
	plain := dashed(name)
	const family = "X-Forwarded"
	about = strings.EqualFold(plain[:min(len(plain), len(family))], family) ||
		strings.EqualFold(plain, "Forwarded") || strings.EqualFold(plain, "X-Real-Ip")
	return about, plain == name
}

// upgradeOf returns the protocol that a request wants to switch to, or "". HTTP itself is not passed on:
// later requests on that connection would get around the routes.
func upgradeOf(r *http.Request) string {
	if r.ProtoMajor != 1 || r.ProtoMinor == 0 || r.ContentLength != 0 || !httpguts.HeaderValuesContainsToken(r.Header["Connection"], "upgrade") {
		return ""
	}
	protocol := r.Header.Get("Upgrade")
	if lower := strings.ToLower(protocol); strings.Contains(lower, "h2") || strings.Contains(lower, "http") || strings.Contains(lower, "tls/") {
		return ""
	}
	return protocol
}

// rewriteHeader turns the request's header into that for the backend.
func (x *exchange) rewriteHeader(r *route, host string) {
	h := x.r.Header
	trailers := httpguts.HeaderValuesContainsToken(h["Te"], "trailers")
	removeHopHeaders(h)
	for name := range h {
		about, withDashes := aboutClient(name)
		// CGI turns Proxy into the variable HTTP_PROXY. The proxy has answered Expect itself.
		if about && (!x.trusted || !withDashes) || name == "Proxy" || name == "Expect" || name == "Host" || name == "Content-Length" {
			delete(h, name)
		}
	}
	if trailers {
		h["Te"] = []string{"trailers"}
	}
	if r.Auth != "" {
		delete(h, "Authorization")
	}
	if r.Strip {
		h.Set("X-Forwarded-Prefix", strings.TrimSuffix(h.Get("X-Forwarded-Prefix"), "/")+r.Path)
	}
	x.describeClient(h, host)
}

// describeClient sets what a trusted proxy has not set.
func (x *exchange) describeClient(h http.Header, host string) {
	peer, scheme, port := x.conn.peer.String(), "http", "80"
	if x.secure() {
		scheme, port = "https", "443"
	}
	if x.port != "" {
		port = x.port[1:]
	}
	values := []string{peer, peer, host, scheme, port}
	if earlier := h["X-Forwarded-For"]; len(earlier) > 0 {
		values[0], values[1] = strings.Join(earlier, ", ")+", "+peer, "unknown"
		if x.log.Client.IsValid() {
			values[1] = x.log.Client.String()
		}
	}
	for i, name := range [...]string{"X-Forwarded-For", "X-Real-Ip", "X-Forwarded-Host", "X-Forwarded-Proto", "X-Forwarded-Port"} {
		if i < 2 || h[name] == nil {
			h[name] = values[i : i+1 : i+1]
		}
	}
}
