package registry

import (
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
)

// handshake is the transport of one connection to an endpoint. The library learns how to log in
// from GET /v2/ alone, and gives up unless the status is 200 or 401. Docker also uses registries
// that do not serve this path, or that ask for a token only with a later response. For those,
// handshake gives the library the response that it expects.
type handshake struct {
	next http.RoundTripper
	host string
	// late is the endpoint's: a request for a token that did not come with GET /v2/.
	late *atomic.Pointer[string]
	// open says that GET /v2/ has asked for no login.
	open atomic.Bool
}

func (h *handshake) RoundTrip(r *http.Request) (*http.Response, error) {
	resp, err := h.next.RoundTrip(r)
	switch {
	case err != nil, r.URL.Host != h.host:
	case r.URL.Path == "/v2/":
		h.rewrite(r, resp)
	case resp.StatusCode == http.StatusUnauthorized && h.open.Load():
		challenges := resp.Header.Values("WWW-Authenticate")
		if i := slices.IndexFunc(challenges, isBearer); i >= 0 {
			h.late.CompareAndSwap(nil, &challenges[i])
		}
	}
	return resp, err
}

// rewrite changes the response to GET /v2/, unless that asks for a login or is an error.
func (h *handshake) rewrite(r *http.Request, resp *http.Response) {
	switch resp.StatusCode {
	case http.StatusOK:
	case http.StatusForbidden, http.StatusNotFound, http.StatusMethodNotAllowed:
		if r.URL.Scheme == "http" && r.URL.Port() == "" {
			return // port 80 may be a web server beside the registry on port 443
		}
	default:
		return
	}
	if challenge := h.late.Load(); challenge != nil {
		resp.StatusCode = http.StatusUnauthorized
		resp.Header.Set("WWW-Authenticate", *challenge)
		return
	}
	resp.StatusCode = http.StatusOK
	h.open.Store(true)
}

func isBearer(challenge string) bool { return strings.HasPrefix(strings.ToLower(challenge), "bearer ") }
