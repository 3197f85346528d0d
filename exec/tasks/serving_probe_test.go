package tasks

import (
	"crypto/tls"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"testing"

	"skep/store/object"
)

func TestProbe_TakesAnyRefusalForAResponse(t *testing.T) {
	status := func(code int) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Location", "/login")
			w.WriteHeader(code)
		}
	}
	// leadsToError redirects to a location, at which it would fail.
	leadsToError := func(location string) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/" {
				http.Redirect(w, r, location, http.StatusFound)
			} else {
				w.WriteHeader(http.StatusInternalServerError)
			}
		}
	}
	abort := func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }
	for name, tt := range map[string]struct {
		protocol         string
		handler          http.HandlerFunc
		wantsCertificate bool
		want             object.Response
	}{
		"not found":               {handler: status(404), want: object.RespondsWell},
		"a password":              {handler: status(401), want: object.RespondsWell},
		"a redirect":              {handler: status(302), want: object.RespondsWell},
		"a redirect to an error":  {handler: leadsToError("/en"), want: object.RespondsWithError},
		"one with the host":       {handler: leadsToError("https://shop.test/en"), want: object.RespondsWithError},
		"one to another site":     {handler: leadsToError("https://login.test/en"), want: object.RespondsWell},
		"maintenance":             {handler: status(503), want: object.RespondsUnavailable},
		"an error":                {handler: status(500), want: object.RespondsWithError},
		"no backend":              {handler: status(502), want: object.RespondsBadGateway},
		"a worker that dies":      {handler: abort, want: object.RespondsNot},
		"gRPC":                    {protocol: "h2c", handler: status(415), want: object.RespondsWell},
		"gRPC that resets":        {protocol: "h2c", handler: abort, want: object.RespondsWell},
		"TLS":                     {protocol: "https", handler: status(200), want: object.RespondsWell},
		"TLS that wants a client": {protocol: "https", handler: status(200), wantsCertificate: true, want: object.RespondsWell},
	} {
		server := httptest.NewUnstartedServer(tt.handler)
		server.Config.Protocols = new(http.Protocols)
		server.Config.Protocols.SetHTTP1(tt.protocol != "h2c")
		server.Config.Protocols.SetUnencryptedHTTP2(tt.protocol == "h2c")
		if tt.wantsCertificate {
			server.TLS = &tls.Config{ClientAuth: tls.RequireAnyClientCert}
		}
		if tt.protocol == "https" {
			server.StartTLS()
		} else {
			server.Start()
		}
		at := netip.MustParseAddrPort(server.Listener.Addr().String())
		here := ServingContainer{Within: func(_ string, f func() error) error { return f() }}
		if got := here.Probe(t.Context(), at.Addr(), ServingCheck{Port: at.Port(), Host: "shop.test", Path: "/", Protocol: tt.protocol}); got != tt.want {
			t.Errorf("%s: got %v, want %v", name, got, tt.want)
		}
		server.Close()
	}
}
