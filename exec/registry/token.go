package registry

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"sync/atomic"
	"time"
)

// A pull can outlast its token. The library renews a token only after the status 401, but some registries refuse an
// expired one with 400. An endpoint therefore connects again before its token expires.

const (
	// defaultTokenLife is that of a token without expires_in, by the distribution specification.
	defaultTokenLife = time.Minute
	maxTokenResponse = 1 << 20
)

// tokenWatcher reads the lifetime from the responses of a token server, which the library discards.
type tokenWatcher struct {
	next    http.RoundTripper
	renewAt *atomic.Pointer[time.Time]
}

func (w *tokenWatcher) RoundTrip(r *http.Request) (*http.Response, error) {
	asked := time.Now()
	resp, err := w.next.RoundTrip(r)
	if err != nil || resp.StatusCode != http.StatusOK || !asksForToken(r) {
		return resp, err
	}
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxTokenResponse))
	_ = resp.Body.Close()
	if err != nil {
		return nil, err
	}
	resp.Body = io.NopCloser(bytes.NewReader(body))
	var token struct {
		Seconds int32 `json:"expires_in"`
	}
	life := defaultTokenLife
	if json.Unmarshal(body, &token) == nil && token.Seconds > 0 {
		life = time.Duration(token.Seconds) * time.Second
	}
	w.renewAt.Store(new(asked.Add(life - life/10)))
	return resp, nil
}

// asksForToken reports whether a request has one of the two forms in which the library asks a token server.
func asksForToken(r *http.Request) bool {
	query := r.URL.Query()
	isOAuth := r.Header.Get("Content-Type") == "application/x-www-form-urlencoded"
	return isOAuth || query.Has("scope") && query.Has("service")
}

// tokenExpires reports whether the endpoint has a token that is too old for another request.
func (e *endpoint) tokenExpires() bool {
	at := e.renewAt.Load()
	return at != nil && !time.Now().Before(*at)
}

// dropToken makes the next request get a new token. It reports false if the endpoint uses none.
func (e *endpoint) dropToken() bool {
	if e.renewAt.Load() == nil {
		return false
	}
	e.renewAt.Store(new(time.Now()))
	return true
}
