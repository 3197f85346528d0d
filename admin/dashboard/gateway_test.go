package dashboard_test

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"skep/admin/dashboard"
)

// lastRequest is a node that records what reaches it.
type lastRequest struct{ *http.Request }

func (l *lastRequest) RoundTrip(r *http.Request) (*http.Response, error) {
	l.Request = r
	return &http.Response{StatusCode: http.StatusTeapot, Body: http.NoBody}, nil
}

func send(h http.Handler, method, url string, headers ...string) *httptest.ResponseRecorder {
	r, w := httptest.NewRequest(method, url, nil), httptest.NewRecorder()
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	h.ServeHTTP(w, r)
	return w
}

func TestGateway_ForwardsOnlyTheBrowserThatUsedTheToken(t *testing.T) {
	const here, key = "http://127.0.0.1:7000", "Skep-Session"
	var node lastRequest
	g := dashboard.NewGateway("m1:2376", &node)
	_, token, _ := strings.Cut(g.URL("127.0.0.1:7000"), "=")
	var session struct{ Key string }
	for i, token := range []string{"", "wrong", token, token} {
		w := send(g, "POST", here+"/dashboard/session?token="+token)
		if err := json.NewDecoder(w.Body).Decode(&session); err != nil || (w.Code == http.StatusOK) != (i == 2) {
			t.Fatalf("attempt %d: status %d, %v", i, w.Code, err)
		}
	}
	for _, tt := range []struct {
		url     string
		headers []string
		status  int
	}{
		{here + "/", nil, 200},
		{here + "/info", nil, 401},
		{here + "/dashboard/..%2Finfo", nil, 401},
		{here + "/info", []string{key, token}, 401},
		{here + "/info", []string{"Sec-WebSocket-Protocol", "wrong"}, 401},
		{here + "/info", []string{key, session.Key, "Origin", here, "Cookie", "a=b"}, 418},
		{here + "/info", []string{"Sec-WebSocket-Protocol", session.Key}, 418},
		{"http://localhost:8000/info", []string{key, session.Key}, 418},
		{"http://other.example:7000/info", []string{key, session.Key}, 403},
		{here + "/info", []string{key, session.Key, "Origin", "http://127.0.0.1:7001"}, 403},
		{here + "/info", []string{key, session.Key, "Sec-Fetch-Site", "same-site"}, 403},
	} {
		node.Request = nil
		if w := send(g, "GET", tt.url, tt.headers...); w.Code != tt.status {
			t.Errorf("%+v: status %d", tt, w.Code)
		}
		if r := node.Request; r != nil && (r.URL.Host != "m1:2376" || r.Header.Get(key)+r.Header.Get("Origin")+r.Header.Get("Cookie") != "") {
			t.Errorf("%+v: the node got %v %v", tt, r.URL, r.Header)
		}
	}
}

func TestListener_OtherSitesMayOnlyLinkToThePage(t *testing.T) {
	m := newManager(t)
	for _, tt := range []struct {
		path, site, dest string
		status           int
		policy           string
	}{
		{"/", "cross-site", "document", 200, "script-src 'self';"},
		{"/", "cross-site", "iframe", 403, "sandbox"},
		{"/services", "cross-site", "document", 403, "sandbox"},
		{"/services", "same-site", "script", 403, "sandbox"},
		{"/services", "same-origin", "empty", 200, "sandbox"},
		{"/services", "none", "document", 200, "sandbox"},
	} {
		w := send(m.Config.Handler, "GET", m.URL+tt.path, "Sec-Fetch-Site", tt.site, "Sec-Fetch-Dest", tt.dest)
		if w.Code != tt.status || !strings.Contains(w.Header().Get("Content-Security-Policy"), tt.policy) {
			t.Errorf("%+v: %d %v", tt, w.Code, w.Header())
		}
	}
}
