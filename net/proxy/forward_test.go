package proxy_test

import (
	"bufio"
	"bytes"
	"crypto/rand"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"skep/net/link/linktest"
	"skep/net/proxy"
	pt "skep/net/proxy/proxytest"
	"skep/store/needs"
)

// eachProtocol runs a test with both versions of HTTP on both sides.
func eachProtocol(t *testing.T, h http.HandlerFunc, test func(*testing.T, *http.Client)) {
	t.Helper()
	for i := range 4 {
		t.Run(fmt.Sprintf("h2=%t,h2c=%t", i&1 != 0, i&2 != 0), func(t *testing.T) {
			c := pt.Config(pt.Route("a.test", "/", pt.Backend(t, h)))
			c.Routes[0].H2C = i&2 != 0
			s := serve(t, c)
			test(t, pt.Client(t, i&1 != 0))
			pt.Await(t, "all requests have ended", func() bool { return s.Stats().OpenRequests == 0 })
		})
	}
}

func echoBody(w http.ResponseWriter, r *http.Request) {
	control := http.NewResponseController(w)
	_, _ = control.EnableFullDuplex(), control.Flush()
	for b := make([]byte, 1<<15); ; {
		n, err := r.Body.Read(b)
		_, _ = w.Write(b[:n])
		if _ = control.Flush(); err != nil {
			break
		}
	}
	w.Header().Set(http.TrailerPrefix+"Grpc-Status", "0")
}

func TestForward_StreamsBothWaysWithTrailers(t *testing.T) {
	eachProtocol(t, echoBody, func(t *testing.T, c *http.Client) { //nolint:thelper // it is the test
		from, to := io.Pipe()
		resp := pt.Must(c.Post("https://a.test/", "application/grpc", from)) //nolint:bodyclose // the next line does
		defer resp.Body.Close()
		lines := bufio.NewReader(resp.Body)
		for _, line := range []string{"one\n", "two\n"} {
			fmt.Fprint(to, line)
			pt.Equal(t, "line", pt.Must(lines.ReadString('\n')), line)
		}
		to.Close()
		pt.Equal(t, "rest", pt.Text(resp), "")
		pt.Equal(t, "trailer", resp.Trailer.Get("Grpc-Status"), "0")

		large := make([]byte, 3<<20)
		_, _ = rand.Read(large)
		r := pt.Must(http.NewRequest(http.MethodPut, "https://a.test/", bytes.NewReader(large)))
		pt.Equal(t, "large body", pt.Do(c, r) == string(large), true)
	})
}

func TestForward_PassesOnEarlyAnswersAndFailures(t *testing.T) {
	eachProtocol(t, func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/early":
			_ = http.NewResponseController(w).EnableFullDuplex()
			w.WriteHeader(http.StatusRequestEntityTooLarge)
		case "/cut":
			w.(http.Flusher).Flush()
			panic(http.ErrAbortHandler)
		case "/crash":
			panic(http.ErrAbortHandler)
		case "/hints":
			w.WriteHeader(http.StatusEarlyHints)
			fmt.Fprint(w, "ok")
		case "/none":
			w.WriteHeader(http.StatusNoContent)
		default:
			fmt.Fprint(w, r.RequestURI)
		}
	}, func(t *testing.T, c *http.Client) { //nolint:thelper // it is the test
		from, to := io.Pipe()
		defer to.Close()
		pt.Equal(t, "early", pt.Do(c, pt.Must(http.NewRequest(http.MethodPost, "https://a.test/early", from))), "413")
		if got := pt.Get(c, "https://a.test/cut"); got == "" {
			t.Error("a part was taken for the whole")
		}
		pt.Equal(t, "HEAD", pt.Do(c, pt.Must(http.NewRequest(http.MethodHead, "https://a.test/x", nil))), "")
		for path, want := range map[string]string{"/crash": "502", "/hints": "ok", "/none": "204", "/a%2Fb//c?d=%;": "/a%2Fb//c?d=%;"} {
			pt.Equal(t, path, pt.Get(c, "https://a.test"+path), want)
		}
	})
}

func TestForward_AWebsocketOutlivesItsRoute(t *testing.T) {
	b := pt.Backend(t, func(w http.ResponseWriter, r *http.Request) {
		c, buffered, _ := http.NewResponseController(w).Hijack()
		defer c.Close()
		fmt.Fprintf(c, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: %s\r\n\r\nhello\n", r.Header.Get("Upgrade"))
		_, _ = io.Copy(c, buffered)
		fmt.Fprint(c, "bye\n")
	})
	s, c := serve(t, plain(pt.Route("a.test", "/", b))), local(t)
	pt.Equal(t, "unasked", c.ask("GET /", "Host: a.test"), "502")
	pt.Equal(t, "asked", c.ask("GET /", "Host: a.test", "Connection: keep-alive, Upgrade", "Upgrade: websocket"), "101")
	s.Set(plain())
	fmt.Fprint(c, "ping\n")
	_ = c.Conn.(*net.TCPConn).CloseWrite()
	pt.Equal(t, "frames", string(pt.Must(io.ReadAll(c))), "hello\nping\nbye\n")
}

func TestForward_ChoosesTheLeastBusyAndLetsGoOfWhatLeaves(t *testing.T) {
	var open atomic.Int64
	release := make(chan struct{})
	leaving := pt.Serve(t, pt.Must(net.Listen("tcp", "127.0.0.1:0")), &http.Server{
		ConnState: func(_ net.Conn, s http.ConnState) {
			open.Add(map[http.ConnState]int64{http.StateNew: 1, http.StateClosed: -1}[s])
		},
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/slow" {
				<-release
			}
			fmt.Fprint(w, "old")
		}),
	})
	staying := pt.Backend(t, pt.Says("new"))
	s, slow, c := serve(t, plain(pt.Route("a.test", "/", leaving))), local(t), local(t)
	fmt.Fprint(slow, "GET /slow HTTP/1.1\r\nHost: a.test\r\n\r\n")
	pt.Await(t, "it runs", func() bool { return open.Load() == 1 })
	for range 3 {
		pt.Equal(t, "answer", c.ask("GET /", "Host: a.test"), "old")
	}
	pt.Equal(t, "connections", open.Load(), 2)
	s.Set(plain(pt.Route("a.test", "/", leaving, staying)))
	for range 4 {
		pt.Equal(t, "beside a busy task", c.ask("GET /", "Host: a.test"), "new")
	}
	s.Set(plain(pt.Route("a.test", "/", staying)))
	pt.Await(t, "the idle connection is closed", func() bool { return open.Load() == 1 })
	close(release)
	pt.Equal(t, "running request", slow.answer(), "old")
	pt.Await(t, "the other is closed", func() bool { return open.Load() == 0 })
}

func TestForward_RepeatsOnlyWhatIsSafe(t *testing.T) {
	var drops atomic.Int64
	b := pt.Backend(t, func(w http.ResponseWriter, r *http.Request) {
		if drops.Add(-1) >= 0 {
			panic(http.ErrAbortHandler)
		}
		_, _ = io.Copy(w, r.Body)
	})
	route := pt.Route("a.test", "/", netip.MustParseAddrPort("127.0.0.1:1"), netip.MustParseAddrPort("127.0.0.1:2"), b)
	s, c := serve(t, plain(route)), pt.Client(t, false)
	post := func() string {
		return pt.Do(c, pt.Must(http.NewRequest(http.MethodPost, "http://a.test/", strings.NewReader("body"))))
	}
	for _, route.H2C = range []bool{true, false} {
		s.Set(plain())
		s.Set(plain(route))
		for range 3 {
			pt.Equal(t, "beside closed ports", post(), "body")
		}
	}
	drops.Store(1)
	pt.Equal(t, "GET on a kept connection", pt.Get(c, "http://a.test/"), "")
	drops.Store(1)
	pt.Equal(t, "POST", post(), "502")
}

func TestForward_NeverGivesAClientWhatFollowedAnotherResponse(t *testing.T) {
	b := pt.Backend(t, func(w http.ResponseWriter, _ *http.Request) {
		c, _, _ := http.NewResponseController(w).Hijack()
		t.Cleanup(func() { c.Close() })
		fmt.Fprint(c, "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nokHTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nno")
	})
	serve(t, plain(pt.Route("a.test", "/", b)))
	for c, i := local(t), 0; i < 2; i++ {
		pt.Equal(t, "answer", c.ask("GET /", "Host: a.test"), "ok")
	}
}

func TestForward_GetsAroundADeadMachine(t *testing.T) { getAroundDead(t, linktest.NewHost(t)) }

// After a handshake that took a second, the kernel waits three before it repeats a packet.
func TestForward_GetsAroundADeadMachineAfterASlowHandshake(t *testing.T) {
	needs.Slow(t)
	host := linktest.NewHost(t)
	way := pt.Must(netlink.RouteGet(host.Address.AsSlice()))[0]
	if err := netlink.RouteAdd(&netlink.Route{LinkIndex: way.LinkIndex, Dst: way.Dst, RtoMin: 3000, RtoMinLock: true}); err != nil {
		t.Fatal(err)
	}
	getAroundDead(t, host)
}

func getAroundDead(t *testing.T, host *linktest.Host) {
	t.Helper()
	var l net.Listener
	host.Within(t, func() (err error) {
		l, err = net.Listen("tcp", host.Address.String()+":80")
		return err
	})
	far, near := pt.Serve(t, l, &http.Server{Handler: pt.Says("far")}), pt.Backend(t, pt.Says("near"))
	s, c := serve(t, plain(pt.Route("a.test", "/", far))), local(t)
	pt.Equal(t, "answer", c.ask("GET /", "Host: a.test"), "far")
	host.Within(t, func() error { // it drops all packets without a word
		for _, a := range pt.Must(netlink.AddrList(nil, netlink.FAMILY_V4)) {
			if a.IP.String() == host.Address.String() {
				return netlink.AddrDel(pt.Must(netlink.LinkByIndex(a.LinkIndex)), &a)
			}
		}
		return nil
	})
	s.Set(proxy.Config{HTTP: true, Routes: []proxy.Route{pt.Route("a.test", "/", far, near)}})
	began := time.Now()
	for range 20 {
		pt.Equal(t, "answer", c.ask("GET /", "Host: a.test"), "near")
	}
	t.Log("it took", time.Since(began))
}
