package proxy_test

import (
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"

	"skep/net/proxy"
	pt "skep/net/proxy/proxytest"
)

func inGap(r proxy.Route) proxy.Route {
	r.InGap = true
	return r
}

func awaitHeld(t *testing.T, s *proxy.Server) {
	t.Helper()
	pt.Await(t, "a request is held", func() bool { return s.Held() == 1 })
}

// counting is a backend that returns the body of each request.
func counting(t *testing.T) (netip.AddrPort, *atomic.Int64) {
	t.Helper()
	seen := new(atomic.Int64)
	return pt.Backend(t, func(w http.ResponseWriter, r *http.Request) {
		seen.Add(1)
		_, _ = w.Write(pt.Must(io.ReadAll(r.Body)))
	}), seen
}

func TestGap_SendsHeldRequestsOnOnce(t *testing.T) {
	refusing := []netip.AddrPort{netip.MustParseAddrPort("127.0.0.1:1")}
	body := strings.Repeat("x", 3<<20)
	for _, tt := range []struct {
		name       string
		http2, h2c bool
		old        []netip.AddrPort
	}{
		{name: "HTTP1"},
		{name: "HTTP2", http2: true},
		{name: "refused", old: refusing},
		{name: "refused h2c", http2: true, h2c: true, old: refusing},
	} {
		t.Run(tt.name, func(t *testing.T) {
			route := pt.Route("a.test", "/", tt.old...)
			route.H2C = tt.h2c
			s, got := serve(t, pt.Config(inGap(route))), make(chan string)
			go func() {
				got <- pt.Do(pt.Client(t, tt.http2), pt.Must(http.NewRequest(http.MethodPost, "https://a.test/", strings.NewReader(body))))
			}()
			awaitHeld(t, s)
			backend, seen := counting(t)
			route.Backends, route.Port = []netip.AddrPort{backend}, backend.Port()
			s.Set(pt.Config(route))
			pt.Equal(t, "the body has arrived", <-got == body, true)
			pt.Equal(t, "requests", seen.Load(), 1)
		})
	}
}

func TestGap_HoldsAWebSocket(t *testing.T) {
	s, c := serve(t, plain(inGap(pt.Route("a.test", "/")))), local(t)
	fmt.Fprint(c, "GET / HTTP/1.1\r\nHost: a.test\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
	awaitHeld(t, s)
	s.Set(plain(pt.Route("a.test", "/", pt.Backend(t, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Connection", "Upgrade")
		w.Header().Set("Upgrade", "websocket")
		w.WriteHeader(http.StatusSwitchingProtocols)
	}))))
	pt.Equal(t, "the answer", c.answer(), "101")
}

func TestGap_HoldsTheQuestionToAnAuthorizer(t *testing.T) {
	app := labelled(pt.Route("a.test", "/", pt.Backend(t, pt.Says("secret"))), "forward-auth=http://auth.test/")
	s, c := serve(t, plain(app, inGap(pt.Route("auth.test", "/")))), local(t)
	fmt.Fprint(c, "GET / HTTP/1.1\r\nHost: a.test\r\n\r\n")
	awaitHeld(t, s)
	s.Set(plain(app, pt.Route("auth.test", "/", pt.Backend(t, http.NotFound))))
	pt.Equal(t, "the answer", c.answer(), "404")
}

func TestGap_HoldsNothingThatATaskMayHaveRead(t *testing.T) {
	for _, h2c := range []bool{false, true} {
		t.Run(fmt.Sprint("h2c=", h2c), func(t *testing.T) {
			route := inGap(pt.Route("a.test", "/", pt.Backend(t, func(_ http.ResponseWriter, r *http.Request) {
				if r.Method == http.MethodPost {
					panic(http.ErrAbortHandler)
				}
			})))
			route.H2C = h2c
			s, c := serve(t, plain(route)), local(t)
			pt.Equal(t, "the request that leaves a connection", c.ask("GET /", "Host: a.test"), "")
			fmt.Fprint(c, "POST / HTTP/1.1\r\nHost: a.test\r\n\r\n")
			pt.Await(t, "it is held or answered", func() bool { return s.Held()+len(s.Requests(0)) == 2 })
			backend, seen := counting(t)
			route.Backends, route.InGap = []netip.AddrPort{backend}, false
			s.Set(plain(route))
			pt.Equal(t, "the answer", c.answer(), "502")
			pt.Equal(t, "requests to the new task", seen.Load(), 0)
		})
	}
}

// Its user has seen an error, and will send the form again.
func TestGap_DropsTheUploadOfAClientThatHasLeft(t *testing.T) {
	s, c := serve(t, plain(inGap(pt.Route("a.test", "/")))), local(t)
	fmt.Fprint(c, "POST / HTTP/1.1\r\nHost: a.test\r\nContent-Length: 5\r\n\r\norder")
	awaitHeld(t, s)
	c.Close()
	backend, seen := counting(t)
	s.Set(plain(pt.Route("a.test", "/", backend)))
	pt.Await(t, "it has ended", func() bool { return len(s.Requests(0)) == 1 })
	pt.Equal(t, "requests", seen.Load(), 0)
	pt.Equal(t, "its backend", s.Requests(0)[0].Backend, netip.AddrPort{})
	pt.Equal(t, "its status", s.Requests(0)[0].Status, proxy.StatusGone)
}
