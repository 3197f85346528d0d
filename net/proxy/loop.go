package proxy

import (
	"cmp"
	"hash/crc32"
	"net/http"
	"strings"
	"time"
)

// A CDN may accept HTTPS from visitors and use plain HTTP to the proxy. The proxy's redirect to HTTPS then sends each
// visitor back to the same URL. Serving the site instead would let any client turn off TLS with a header, so the
// proxy only reports the loop.

// followTime is how soon a browser follows a redirect.
const followTime = time.Second

// lastRedirect is the latest forwarded request that was redirected to HTTPS.
type lastRedirect struct {
	checksum uint32 // of the visitor and the URL
	at       time.Time
}

// noteLoop is called before a redirect to HTTPS, and counts it if it is part of a loop.
func (x *exchange) noteLoop() {
	scheme := visitorScheme(x.r.Header)
	loops := strings.HasPrefix(scheme, "https")
	if visitor := cmp.Or(x.r.Header.Get("X-Forwarded-For"), x.r.Header.Get("X-Real-Ip"), x.r.Header.Get("Via")); scheme == "" && visitor != "" {
		// Some CDNs do not send the scheme. Then a loop shows as the same request that returns at once.
		loops = x.server.journal.repeats(visitor+" "+x.name+x.r.RequestURI, x.began)
	}
	if loops {
		x.server.journal.turnAway(RefusedLoop, x.name+" through "+x.conn.peer.String())
	}
}

// visitorScheme returns a text that starts with the visitor's scheme according to the headers, or "" if they have none.
func visitorScheme(h http.Header) string {
	_, standard, _ := strings.Cut(strings.ToLower(h.Get("Forwarded")), "proto=")
	return cmp.Or(strings.ToLower(h.Get("X-Forwarded-Proto")), strings.TrimPrefix(standard, `"`))
}

// repeats records a redirected request, and reports whether it directly follows an equal one.
func (j *journal) repeats(request string, now time.Time) bool {
	next := lastRedirect{checksum: crc32.ChecksumIEEE([]byte(request)), at: now}
	j.mu.Lock()
	defer j.mu.Unlock()
	last := j.redirect
	j.redirect = next
	return last.checksum == next.checksum && now.Sub(last.at) < followTime
}
