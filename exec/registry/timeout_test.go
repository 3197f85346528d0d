package registry_test

import (
	"context"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/containerd/errdefs"
	"golang.org/x/sys/unix"

	"skep/exec/registry"
	"skep/store/needs"
)

// bound returns a socket that is bound to an address of this machine and does not listen.
func bound(t *testing.T) (socket int, addr string) {
	t.Helper()
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { unix.Close(fd) })
	if err := unix.Bind(fd, &unix.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}); err != nil {
		t.Fatal(err)
	}
	at, err := unix.Getsockname(fd)
	if err != nil {
		t.Fatal(err)
	}
	return fd, "127.0.0.1:" + strconv.Itoa(at.(*unix.SockaddrInet4).Port)
}

// unused is an address that refuses connections.
func unused(t *testing.T) string {
	t.Helper()
	_, addr := bound(t)
	return addr
}

// deaf returns an address that drops new connections, as a firewall does: the queue of its
// listener is full.
func deaf(t *testing.T) string {
	t.Helper()
	fd, addr := bound(t)
	if err := unix.Listen(fd, 0); err != nil {
		t.Fatal(err)
	}
	for range 10 {
		conn, err := net.DialTimeout("tcp", addr, 200*time.Millisecond)
		if err != nil {
			return addr
		}
		t.Cleanup(func() { conn.Close() })
	}
	t.Fatal("it goes on accepting")
	return ""
}

func TestMirror_ThatIsSilentCostsLittle(t *testing.T) {
	needs.Slow(t)
	host := serve(t, plain)
	push(t, host+"/app:1")
	c := registry.New(registry.Config{Hosts: []registry.Host{{Host: host, Mirrors: []string{"http://" + deaf(t)}}}})
	repo, err := c.Pull(named(t, host+"/app"), nil)
	if err != nil {
		t.Fatal(err)
	}
	// Whoever is in a hurry gets an answer from the registry in time.
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
	defer cancel()
	if _, _, err := repo.Manifest(ctx, "1"); err != nil {
		t.Errorf("the mirror took all the time: %v", err)
	}
	began := time.Now()
	if err := manifest(t, c, host+"/app", "1", nil); err != nil || time.Since(began) > 20*time.Second {
		t.Errorf("after %v: %v", time.Since(began), err)
	}
}

func TestMirror_ThatFailsIsLeftOutForTheRest(t *testing.T) {
	var asked atomic.Int32
	mirror := serve(t, func(h http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			switch {
			case strings.HasSuffix(r.URL.Path, "/lost"): // it need not have everything
				w.WriteHeader(http.StatusNotFound)
			case strings.Contains(r.URL.Path, "/manifests/"):
				asked.Add(1)
				w.WriteHeader(http.StatusForbidden)
			default:
				h.ServeHTTP(w, r)
			}
		})
	})
	host := serve(t, plain)
	push(t, host+"/app:1")
	push(t, host+"/app:lost")
	c := registry.New(registry.Config{Hosts: []registry.Host{{Host: host, Mirrors: []string{"http://" + mirror}}}})
	repo, err := c.Pull(named(t, host+"/app"), nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, tag := range []string{"lost", "1", "1", "1"} {
		if _, _, err := repo.Manifest(t.Context(), tag); err != nil {
			t.Error(err)
		}
	}
	if n := asked.Load(); n != 1 {
		t.Errorf("the mirror was asked %d times for what it refuses", n)
	}
}

func TestRetryAfter(t *testing.T) {
	tests := []struct {
		name   string
		busy   int // answers
		header func() string
		took   time.Duration
		asked  int
		err    string
	}{
		{"seconds", 2, func() string { return "10" }, 20 * time.Second, 3, ""},
		{"date", 1, func() string { return time.Now().Add(7 * time.Second).UTC().Format(http.TimeFormat) }, 7 * time.Second, 2, ""},
		{"too long", 9, func() string { return "3600" }, 0, 1, "toomanyrequests"},
		{"no time left", 9, func() string { return "29" }, 58 * time.Second, 3, "retry in 29s"},
		{"for ever", 9, func() string { return "1" }, 3 * time.Second, 4, "retry in 1s"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				asked := 0
				answer := func(r *http.Request, code int, body string) *http.Response {
					return &http.Response{StatusCode: code, Header: http.Header{}, Body: io.NopCloser(strings.NewReader(body)), Request: r}
				}
				c := registry.New(registry.Config{Transport: transport(func(r *http.Request) (*http.Response, error) {
					if r.URL.Path == "/v2/" {
						return answer(r, http.StatusOK, ""), nil
					}
					if asked++; asked > tt.busy {
						return answer(r, http.StatusOK, "{}"), nil
					}
					resp := answer(r, http.StatusTooManyRequests, `{"errors":[{"code":"TOOMANYREQUESTS","message":"limit"}]}`)
					resp.Header.Set("Retry-After", tt.header())
					return resp, nil
				})})
				began := time.Now()
				err := manifest(t, c, "reg.example/app", "1", nil)
				if tt.err == "" && err != nil || tt.err != "" && (!errdefs.IsResourceExhausted(err) || !strings.Contains(err.Error(), tt.err)) {
					t.Errorf("got %v, want %q", err, tt.err)
				}
				if took := time.Since(began).Round(time.Second); took != tt.took || asked != tt.asked {
					t.Errorf("asked %d times in %v, want %d in %v", asked, took, tt.asked, tt.took)
				}
			})
		})
	}
}
