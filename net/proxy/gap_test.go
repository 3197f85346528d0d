package proxy

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"skep/store/httpspec"
)

func emptySite(inGap bool) Config {
	site := httpspec.Route{Hosts: []string{"a.test"}, Path: "/", TLS: httpspec.Off}
	return Config{HTTP: true, Routes: []Route{{Route: site, Service: "web", InGap: inGap}}}
}

// visit sends a request, and returns how it has ended.
func visit(ctx context.Context, s *Server) (r Request) {
	defer func() {
		_ = recover() // the handler aborts if the client has gone
		all := s.Requests(0)
		r = all[len(all)-1]
	}()
	ctx = context.WithValue(ctx, connKey{}, &conn{client: &client{}})
	s.serveHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, http.MethodGet, "http://a.test/", nil))
	return r
}

func TestGap_EndsTheWait(t *testing.T) {
	const noTask, maintenance = "no task is ready", "the site is in maintenance"
	closed, guarded := emptySite(true), emptySite(true)
	closed.Routes[0].Maintenance, guarded.Routes[0].Auth = "Back soon", "users"
	// The gap begins at 0 s, the request arrives at 10 s, and the configuration changes at 15 s.
	for _, tt := range []struct {
		name        string
		first, then Config
		waits       time.Duration
		cause       string
	}{
		{"down for another reason", emptySite(false), emptySite(false), 0, noTask},
		{"never ready", emptySite(true), emptySite(true), 20 * time.Second, noTask},
		{"given up", emptySite(true), emptySite(false), 5 * time.Second, noTask},
		{"removed", emptySite(true), Config{HTTP: true}, 5 * time.Second, noTask},
		{"given a password", emptySite(true), guarded, 5 * time.Second, noTask},
		{"put into maintenance", emptySite(true), closed, 5 * time.Second, maintenance},
		{"in maintenance", closed, closed, 0, maintenance},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := NewServer(DefaultLimits())
				s.Set(tt.first)
				defer time.AfterFunc(15*time.Second, func() { s.Set(tt.then) }).Stop()
				time.Sleep(10 * time.Second)
				if got := visit(t.Context(), s); got.Status != 503 || got.Duration != tt.waits || got.Cause != tt.cause {
					t.Errorf("got %d after %v, because %s", got.Status, got.Duration, got.Cause)
				}
			})
		})
	}
}

func TestGap_EachHasItsOwnTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := NewServer(DefaultLimits())
		for range 2 {
			s.Set(emptySite(true))
			for _, want := range []time.Duration{30 * time.Second, 0} {
				if got := visit(t.Context(), s).Duration; got != want {
					t.Errorf("waited %v, want %v", got, want)
				}
			}
			s.Set(emptySite(false))
		}
	})
}

func TestGap_HoldsALimitedNumber(t *testing.T) {
	for name, limit := range map[string]func(*Limits){
		"of a service":       func(l *Limits) { l.Held = 3 },
		"in a crowded proxy": func(l *Limits) { l.Requests = 4 },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				limits := DefaultLimits()
				limit(&limits)
				s := NewServer(limits)
				s.Set(emptySite(true))
				ctx, leave := context.WithCancel(t.Context())
				for range 3 {
					go visit(ctx, s)
					synctest.Wait()
				}
				if got := visit(t.Context(), s); got.Status != 503 || got.Duration != 0 {
					t.Errorf("one too many: got %d after %v", got.Status, got.Duration)
				}
				time.Sleep(10 * time.Second)
				leave()
				synctest.Wait()
				for _, r := range s.Requests(0)[1:] {
					if !r.impatient() {
						t.Errorf("a client that has left counts as failed: %+v", r)
					}
				}
				if got := visit(t.Context(), s).Duration; got != 20*time.Second {
					t.Errorf("after the others have left, a request waits %v", got)
				}
			})
		})
	}
}
