package registry_test

import (
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"skep/exec/registry"
)

func respond(r *http.Request, code int, body string, header ...string) *http.Response {
	resp := &http.Response{StatusCode: code, Header: http.Header{}, Body: io.NopCloser(strings.NewReader(body)), Request: r}
	if len(header) > 0 {
		resp.Header.Set(header[0], header[1])
	}
	return resp
}

func TestOutage_IsWaitedOutIfItIsBrief(t *testing.T) {
	tests := map[string]struct {
		status  int
		header  []string
		err     error
		lasts   time.Duration
		wantErr bool
	}{
		"503":                   {status: http.StatusServiceUnavailable, lasts: 6 * time.Second},
		"503 with a pause":      {status: http.StatusServiceUnavailable, header: []string{"Retry-After", "0"}, lasts: 6 * time.Second},
		"502":                   {status: http.StatusBadGateway, lasts: 9 * time.Second},
		"a failing name server": {err: &net.DNSError{Err: "server misbehaving", IsTemporary: true}, lasts: 6 * time.Second},
		"a long outage":         {status: http.StatusServiceUnavailable, lasts: 15 * time.Second, wantErr: true},
		"no network":            {err: &net.DNSError{Err: "network is unreachable", IsTemporary: true}, lasts: 3 * time.Second, wantErr: true},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				began := time.Now()
				c := registry.New(registry.Config{Transport: transport(func(r *http.Request) (*http.Response, error) {
					switch {
					case time.Since(began) >= tt.lasts:
						return respond(r, http.StatusOK, "{}"), nil
					case tt.err != nil:
						return nil, tt.err
					}
					return respond(r, tt.status, "", tt.header...), nil
				})})
				if err := manifest(t, c, "reg.example/app", "1", nil); (err != nil) != tt.wantErr {
					t.Errorf("after %v: %v", time.Since(began), err)
				}
			})
		})
	}
}

func TestToken_IsRenewed(t *testing.T) {
	const life = 20 * time.Second
	tests := map[string]struct {
		expiresIn   string
		wantRefused int
	}{
		"before it expires":        {expiresIn: "20"},
		"after a refusal with 400": {expiresIn: "300", wantRefused: 1},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var issued time.Time
				refused := 0
				c := registry.New(registry.Config{Transport: transport(func(r *http.Request) (*http.Response, error) {
					switch {
					case r.URL.Path == "/token":
						issued = time.Now()
						return respond(r, http.StatusOK, `{"token":"t","expires_in":`+tt.expiresIn+`}`), nil
					case r.Header.Get("Authorization") == "":
						return respond(r, http.StatusUnauthorized, "", "WWW-Authenticate", `Bearer realm="https://reg.example/token"`), nil
					case time.Since(issued) > life:
						refused++
						return respond(r, http.StatusBadRequest, "token expired"), nil
					}
					return respond(r, http.StatusOK, "{}"), nil
				})})
				repo, err := c.Pull(named(t, "reg.example/app"), nil)
				if err != nil {
					t.Fatal(err)
				}
				for range 2 {
					if _, _, err = repo.Manifest(t.Context(), "1"); err != nil {
						t.Fatal(err)
					}
					time.Sleep(life + time.Second)
				}
				if refused != tt.wantRefused {
					t.Errorf("the registry refused %d requests, want %d", refused, tt.wantRefused)
				}
			})
		})
	}
}
