package registry_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	api "github.com/moby/moby/api/types/registry"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"skep/exec/registry"
)

// protected serves app:1 to the user u with the password that is current.
func protected(t *testing.T, password *atomic.Value) string {
	t.Helper()
	return serve(t, func(http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if u, p, _ := r.BasicAuth(); u != "u" || p != password.Load() {
				w.Header().Set("WWW-Authenticate", `Basic realm="test"`)
				w.WriteHeader(http.StatusUnauthorized)
			}
			_, _ = io.WriteString(w, "{}")
		})
	})
}

func TestLogin_FollowsThePassword(t *testing.T) {
	var password atomic.Value
	var unreadable error
	host := protected(t, &password)
	c := registry.New(registry.Config{Hosts: []registry.Host{{
		Host: host, Username: "u", Password: "first",
		ReadPassword: func() (string, error) { return fmt.Sprint(password.Load()), unreadable },
	}}})
	password.Store("second")
	if err := manifest(t, c, host+"/app", "1", nil); err != nil {
		t.Errorf("with a new password: %v", err)
	}
	if err := manifest(t, c, host+"/app", "1", &api.AuthConfig{Username: "u", Password: "expired"}); err != nil {
		t.Errorf("with a service's login that has expired: %v", err)
	}
	password.Store("first")
	unreadable = errors.New("no such file")
	if err := manifest(t, c, host+"/app", "1", nil); err != nil {
		t.Errorf("without the file: %v", err)
	}
}

func TestLogin_ComesFromAHelper(t *testing.T) {
	var password atomic.Value
	password.Store("p")
	host, dir := protected(t, &password), t.TempDir()
	t.Setenv("PATH", dir)
	for _, tt := range []struct{ helper, script, want string }{
		{"good", `read h; [ "$1 $h" = "get ` + host + `" ] && echo '{"Username":"u","Secret":"p"}'`, ""},
		{"empty", "echo credentials not found in native keychain; exit 1", "pull access denied"},
		{"old", `echo '{"Username":"","Secret":""}'`, "pull access denied"}, // pass 0.6, for a registry that it does not know
		{"failing", "echo the role has expired >&2; exit 1", "docker-credential-failing: exit status 1: the role has expired"},
		{"confused", "echo p", "printed no JSON"},
		{"missing", "", "executable file not found"},
	} {
		if tt.script != "" {
			if err := os.WriteFile(filepath.Join(dir, "docker-credential-"+tt.helper), []byte("#!/bin/sh\n"+tt.script), 0o700); err != nil {
				t.Fatal(err)
			}
		}
		err := manifest(t, registry.New(registry.Config{Hosts: []registry.Host{{Host: host, Helper: tt.helper}}}), host+"/app", "1", nil)
		if (err == nil) != (tt.want == "") || err != nil && !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%s: %v, want %q", tt.helper, err, tt.want)
		}
	}
}

func TestPush_OutlivesItsToken(t *testing.T) {
	var token atomic.Int32
	host := serve(t, func(h http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			switch {
			case r.URL.Path == "/token":
				_, _ = fmt.Fprintf(w, `{"token":"t%d"}`, token.Load())
			case r.Header.Get("Authorization") == fmt.Sprintf("Bearer t%d", token.Load()):
				token.Add(1) // a token is good for one request
				h.ServeHTTP(w, r)
			default:
				_, _ = io.Copy(io.Discard, r.Body)
				w.Header().Set("WWW-Authenticate", `Bearer realm="http://`+r.Host+`/token"`)
				w.WriteHeader(http.StatusUnauthorized)
			}
		})
	})
	repo, err := registry.New(registry.Config{}).Push(named(t, host+"/app"), nil)
	if err != nil {
		t.Fatal(err)
	}
	blob := bytes.Repeat([]byte("layer"), 10_000)
	open := func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewBuffer(blob)), nil }
	if _, err = repo.PutBlob(t.Context(), ocispec.Descriptor{Digest: digest.FromBytes(blob), Size: int64(len(blob))}, "", open); err != nil {
		t.Errorf("blob: %v", err)
	}
	if err = repo.PutManifest(t.Context(), "1", ocispec.MediaTypeImageManifest, []byte(`{"schemaVersion":2}`)); err != nil {
		t.Errorf("manifest: %v", err)
	}
}
