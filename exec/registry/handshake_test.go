package registry_test

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	api "github.com/moby/moby/api/types/registry"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"skep/exec/registry"
)

func serveFunc(t *testing.T, f http.HandlerFunc) string {
	t.Helper()
	return serve(t, func(http.Handler) http.Handler { return f })
}

func TestHandshake_IsNotNeededForAPull(t *testing.T) {
	for _, status := range []int{http.StatusForbidden, http.StatusNotFound, http.StatusMethodNotAllowed} {
		host := serveFunc(t, func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/v2/" {
				w.WriteHeader(status)
			}
		})
		c := registry.New(registry.Config{})
		if err := manifest(t, c, host+"/app", "1", nil); err != nil {
			t.Errorf("%d: %v", status, err)
		}
		if _, err := c.Login(t.Context(), api.AuthConfig{ServerAddress: host, Username: "u", Password: "p"}); err == nil {
			t.Errorf("%d: logged in", status)
		}
	}
}

func TestHandshake_NeedNotAskForTheToken(t *testing.T) {
	host := serveFunc(t, func(w http.ResponseWriter, r *http.Request) {
		_, password, _ := r.BasicAuth()
		switch {
		case r.URL.Path == "/token":
			_, _ = fmt.Fprintf(w, `{"token":"for-%s"}`, password)
		case r.URL.Path != "/v2/" && r.Header.Get("Authorization") != "Bearer for-right":
			w.Header().Set("WWW-Authenticate", `Bearer realm="http://`+r.Host+`/token"`)
			w.WriteHeader(http.StatusUnauthorized)
		}
	})
	for _, password := range []string{"right", "wrong"} {
		err := manifest(t, registry.New(registry.Config{}), host+"/app", "1", &api.AuthConfig{Username: "u", Password: password})
		if (err == nil) != (password == "right") {
			t.Errorf("the %s password: %v", password, err)
		}
	}
}

func TestPlainHTTP_IsForAllLoopbackAddresses(t *testing.T) {
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.2:0")
	if err != nil {
		t.Fatal(err)
	}
	srv := httptest.NewUnstartedServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	_ = srv.Listener.Close()
	srv.Listener = l
	srv.Start()
	defer srv.Close()
	if err = manifest(t, registry.New(registry.Config{}), l.Addr().String()+"/app", "1", nil); err != nil {
		t.Error(err)
	}
}

func TestBytes_TakesUnusualResponses(t *testing.T) {
	const body = "0123456789"
	for name, answer := range map[string]func(w http.ResponseWriter, first bool){
		"from a proxy": func(w http.ResponseWriter, _ bool) {
			w.WriteHeader(http.StatusNonAuthoritativeInfo)
			_, _ = io.WriteString(w, body)
		},
		"an outage with a code of its own": func(w http.ResponseWriter, first bool) {
			if first {
				http.Error(w, `{"errors":[{"code":"MAINTENANCE"}]}`, http.StatusServiceUnavailable)
				return
			}
			_, _ = io.WriteString(w, body)
		},
		"a range with status 200": func(w http.ResponseWriter, first bool) {
			if first {
				_, _ = io.WriteString(w, body[:4])
				return
			}
			w.Header().Set("Content-Range", "bytes 4-9/10")
			_, _ = io.WriteString(w, body[4:])
		},
	} {
		var requests atomic.Int32
		repo := answering(t, registry.Config{}, func(w http.ResponseWriter, _ *http.Request) { answer(w, requests.Add(1) == 1) })
		if _, err := repo.Bytes(t.Context(), ocispec.Descriptor{Digest: digest.FromString(body), Size: int64(len(body))}); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}
