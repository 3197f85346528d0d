package proxy_test

import (
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/cookiejar"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"skep/net/proxy"
	pt "skep/net/proxy/proxytest"
	"skep/store/httpspec"
	"skep/store/needs"
)

// labelled returns a route with the options of some labels, each KEY=VALUE.
func labelled(r proxy.Route, pairs ...string) proxy.Route {
	labels := map[string]string{"skep.http.host": "a.test", "skep.http.port": "1"}
	for _, pair := range pairs {
		key, value, _ := strings.Cut(pair, "=")
		labels["skep.http."+key] = value
	}
	parsed := pt.Must(httpspec.Parse(labels))[0]
	r.Options, r.Delivery = parsed.Options, parsed.Delivery
	return r
}

func contains(t *testing.T, what, got string, want ...string) {
	t.Helper()
	for _, part := range want {
		if absent, negated := strings.CutPrefix(part, "!"); strings.Contains(got, absent) == negated {
			t.Errorf("%s: got %s, want %s", what, got, part)
		}
	}
}

func lastRequest(t *testing.T, s *proxy.Server) proxy.Request {
	t.Helper()
	pt.Await(t, "all requests have ended", func() bool { return s.Stats().OpenRequests == 0 })
	all := s.Requests(0)
	return all[len(all)-1]
}

func echoSocket(w http.ResponseWriter, r *http.Request) {
	if r.Header.Get("Upgrade") == "" {
		echoRequest(w, r)
		return
	}
	c, buffered, _ := http.NewResponseController(w).Hijack()
	defer c.Close()
	fmt.Fprint(c, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\nhello\n")
	_, _ = io.Copy(c, buffered)
}

func (w wire) upgrade(host string) string {
	return w.ask("GET /", "Host: "+host, "Connection: Upgrade", "Upgrade: websocket")
}

func TestOptions_SetAndRemoveHeaders(t *testing.T) {
	b := pt.Backend(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Server", "old")
		w.Header().Set("X-Frame-Options", "SAMEORIGIN")
		echoRequest(w, r)
	})
	labels := []string{"hsts=true", "request-header.X-Env=prod", "request-header.X-Debug=", "response-header.Server=", "response-header.X-Frame-Options=DENY"}
	serve(t, pt.Config(labelled(pt.Route("a.test", "/", b), labels...), labelled(pt.Route("empty.test", "/"), labels...)))
	get := func(url string, http2 bool) string {
		r := pt.Must(http.NewRequest(http.MethodGet, url, nil))
		r.Header = http.Header{"X-Env": {"mine", "mine"}, "X_env": {"mine"}, "X-Debug": {"mine"}}
		resp := pt.Must(pt.Client(t, http2).Do(r)) //nolint:bodyclose // the next line does
		defer resp.Body.Close()
		return fmt.Sprint(resp.Header, pt.Text(resp))
	}
	for _, http2 := range []bool{false, true} {
		contains(t, "task", get("https://a.test/", http2), "X-Env: prod|", "!mine", "!Server", "X-Frame-Options:[DENY]", "Security:[max-age=31536000]")
		contains(t, "the proxy's own answer", get("https://empty.test/", http2), "503", "[DENY]", "max-age")
	}
	contains(t, "without TLS", get("http://a.test/", false), "301", "!max-age")
}

func TestOptions_LetNoCacheKeepAFailureOrARefusal(t *testing.T) {
	labels := []string{"response-header.Cache-Control=max-age=999", "response-header.Content-Encoding=br", "response-header.Set-Cookie=", "response-header.X-Frame-Options=DENY"}
	b := pt.Backend(t, pt.Says("ok"))
	login := pt.Backend(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Set-Cookie", "state=1")
		http.Redirect(w, r, "/login", http.StatusFound)
	})
	serve(t, plain(
		labelled(pt.Route("a.test", "/", b), labels...), labelled(pt.Route("empty.test", "/"), labels...), pt.Route("auth.test", "/", login),
		labelled(pt.Route("asks.test", "/", b), append(labels, "forward-auth=http://auth.test/")...),
	))
	for host, want := range map[string][]string{
		"a.test": {"[max-age=999]", "[br]"}, "empty.test": {"[no-store]", "![br]"}, "asks.test": {"!max-age", "![br]", "[state=1]"},
	} {
		resp := pt.Must(pt.Client(t, false).Get("http://" + host + "/")) //nolint:bodyclose // the next line does
		resp.Body.Close()
		contains(t, host, fmt.Sprint(resp.Header), append(want, "[DENY]")...)
	}
}

func TestOptions_KeepAClientWithItsTask(t *testing.T) {
	one, two := pt.Backend(t, pt.Says("one")), pt.Backend(t, pt.Says("two"))
	config := func(b ...netip.AddrPort) proxy.Config {
		return plain(labelled(pt.Route("a.test", "/", b...), "sticky=true"))
	}
	s, c := serve(t, config(one)), pt.Client(t, false)
	c.Jar = pt.Must(cookiejar.New(nil))
	for _, step := range []struct {
		backends []netip.AddrPort
		want     string
	}{{[]netip.AddrPort{one}, "one"}, {[]netip.AddrPort{two, one}, "one"}, {[]netip.AddrPort{two}, "two"}, {[]netip.AddrPort{one, two}, "two"}} {
		s.Set(config(step.backends...))
		for range 4 {
			pt.Equal(t, fmt.Sprint(step.backends), pt.Get(c, "http://a.test/"), step.want)
		}
	}
	first := local(t).ask("GET /", "Host: a.test")
	pt.Equal(t, "others are spread", first != local(t).ask("GET /", "Host: a.test"), true)
}

func TestOptions_SpeakTLSToTasks(t *testing.T) {
	pair := pt.Pair("whatever")
	var handshakes atomic.Int64
	l := pt.Must(tls.Listen("tcp", "127.0.0.1:0", &tls.Config{GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
		handshakes.Add(1)
		return new(pt.Must(tls.X509KeyPair(pair.Chain, pair.Key))), nil
	}}))
	b := pt.Serve(t, l, &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.TLS.ServerName != r.Host {
			w.WriteHeader(http.StatusMisdirectedRequest)
		}
		echoSocket(w, r)
	})})
	s := serve(t, plain(labelled(pt.Route("*.a.test", "/", b), "protocol=https"), labelled(pt.Route("clear.test", "/", pt.Backend(t, echoRequest)), "protocol=https")))
	c := local(t)
	pt.Equal(t, "a task without TLS", c.ask("GET /", "Host: clear.test"), "502")
	contains(t, "cause", lastRequest(t, s).Cause, "TLS handshake")
	for _, host := range []string{"x.a.test", "y.a.test", "x.a.test", "y.a.test"} {
		contains(t, host, c.ask("GET /", "Host: "+host), host+"/ ")
	}
	pt.Equal(t, "websocket", c.upgrade("x.a.test"), "101")
	pt.Equal(t, "handshakes", handshakes.Load(), 2)
	fmt.Fprint(c, "ping\n")
	pt.Equal(t, "frames", pt.Must(c.ReadString('\n'))+pt.Must(c.ReadString('\n')), "hello\nping\n")
}

func TestOptions_AskAnotherRouteWhoIsAdmitted(t *testing.T) {
	needs.Slow(t)
	authorizer := pt.Backend(t, func(w http.ResponseWriter, r *http.Request) {
		switch r.Header.Get("Cookie") {
		case "good":
			w.Header().Set("Remote-User", "ann")
			w.Header().Set("Remote-Asked", fmt.Sprint(r.Method, " ", r.Host, r.RequestURI, " ", r.Header["X-Forwarded-Method"], r.Header["X-Forwarded-Host"], r.Header["X-Forwarded-Uri"]))
		case "slow":
			<-r.Context().Done()
		default:
			http.Redirect(w, r, "https://login.test/", http.StatusFound)
		}
	})
	app := pt.Backend(t, echoRequest)
	asking := func(host, path, url string) proxy.Route {
		return labelled(pt.Route(host, path, app), "forward-auth="+url, "forward-auth-headers=Remote-User,Remote-Groups,Remote-Asked")
	}
	c := plain(
		pt.Route("auth.test", "/", authorizer), pt.Route("auth.test", "/inside", authorizer), pt.Route("auth.test", "/locked", authorizer), pt.Route("down.test", "/"),
		pt.Route("a.test", "/", app), asking("a.test", "/admin", "https://auth.test/verify?x"), asking("nowhere.test", "/", "http://127.0.0.1/"),
		asking("inside.test", "/", "http://auth.test/inside"), asking("locked.test", "/", "http://auth.test/x/../locked"),
		asking("self.test", "/", "http://self.test/"), asking("b.test", "/", "http://down.test/"),
	)
	c.Routes[1].Allow, c.Routes[2].Auth = []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")}, "users"
	c.Trusted = []netip.Prefix{netip.MustParsePrefix("127.0.0.1/32")}
	s := serve(t, c, func(l *proxy.Limits) { l.Authorize = 2 * time.Second })
	forged := []string{"Remote-User: root", "Remote_Groups: root", "X-Forwarded-Host: open.test", "X-Forwarded-Uri: /open", "Connection: Remote-User"}
	contains(t, "admitted", local(t).ask("DELETE /x/../admin/a?b", append(forged, "Host: a.test", "Cookie: good")...),
		"Remote-User: ann|", "!root", "Remote-Asked: GET auth.test/verify?x [DELETE] [a.test] [/admin/a?b]")
	pt.Equal(t, "refused", local(t).ask("GET /admin", append(forged, "Host: a.test")...), "302https://login.test/")
	pt.Equal(t, "another spelling", local(t).ask("GET /ADMIN", "Host: a.test"), "400")
	pt.Equal(t, "no answer", local(t).ask("GET /admin", "Host: a.test", "Cookie: slow"), "504")
	for host, want := range map[string]string{
		"nowhere.test": "no route", "inside.test": "does not allow", "locked.test": "requires authentication", "self.test": "requires authentication", "b.test": "no task",
	} {
		lastRequest(t, s)
		contains(t, host, local(t).ask("GET /", "Host: "+host, "Cookie: good"), "50", "!Remote")
		contains(t, host, lastRequest(t, s).Cause, want)
	}
	s.Set(c.WithoutOptions())
	pt.Equal(t, "as an older proxy has it", local(t).ask("GET /admin", "Host: a.test", "X-Forwarded-For: 0.0.0.0"), "401")
}

func TestBalancer_NamesTheClient(t *testing.T) {
	c := plain(pt.Route("a.test", "/", pt.Backend(t, echoRequest)))
	c.Balancers, c.HealthPath = []netip.Prefix{netip.MustParsePrefix("127.0.0.2/32")}, "/healthz"
	c.Trusted = c.Balancers
	s := serve(t, c)
	ask := func(from, header, line, host string) string {
		return dial(t, from, "127.0.0.1:80").ask(header+line, "Host: "+host, "X-Forwarded-For: 10.1.1.1")
	}
	const binary, text = "\r\n\r\n\x00\r\nQUIT\n", "PROXY TCP4 192.0.2.1 192.0.2.2 1 80\r\n"
	for header, want := range map[string]string{
		text:                                  "For: 192.0.2.1|",
		"PROXY TCP6 2001:db8::1 ::1 1 80\r\n": "For: 2001:db8::1|",
		"PROXY UNKNOWN\r\n":                   "For: 127.0.0.2|",
		binary + "\x20\x00\x00\x00":           "For: 127.0.0.2|",
		binary + "\x21\x11\x02\x0c\xc0\x00\x02\x07" + strings.Repeat("\x00", 520): "For: 192.0.2.7|",
		binary + "\x21\x11\x00\x04\xc0\x00\x02\x07":                               "closed",
		"PROXY TCP4 nonsense\r\n":                                                 "closed",
		text + text:                                                               "400",
		"":                                                                        "400",
	} {
		contains(t, fmt.Sprintf("%.40q", header), ask("127.0.0.2", header, "GET /", "a.test"), want)
	}
	pt.Equal(t, "from another address", ask("127.0.0.1", text, "GET /", "a.test"), "400")
	pt.Equal(t, "health", ask("127.0.0.2", "", "GET /healthz", "10.0.0.1")+ask("127.0.0.2", text, "GET /healthz", "lb"), "ok\nok\n")
	contains(t, "a site's own path", ask("127.0.0.1", "", "GET /healthz", "a.test"), "a.test/healthz")
	contains(t, "troubles", fmt.Sprint(s.Troubles()), "balancer 3 127.0.0.2")
}

func TestServer_KeepsRoomForOtherSites(t *testing.T) {
	b := pt.Backend(t, echoSocket)
	s := serve(t, plain(pt.Route("chat.test", "/", b), pt.Route("shop.test", "/", b)), func(l *proxy.Limits) { l.Connections, l.Requests = 80, 80 })
	var open []wire
	for c := local(t); c.upgrade("chat.test") == "101"; c = local(t) {
		open = append(open, c)
	}
	pt.Equal(t, "websockets", len(open), 60)
	contains(t, "another site", local(t).ask("GET /", "Host: shop.test"), "shop.test/")
	contains(t, "troubles", fmt.Sprint(s.Troubles()), "share 1 chat.test/")
	for _, c := range open {
		c.Close()
	}
	pt.Equal(t, "last request", lastRequest(t, s).Status, http.StatusSwitchingProtocols)
	pt.Equal(t, "afterwards", local(t).upgrade("chat.test"), "101")
}

func TestServer_KeepsFilesForOtherSites(t *testing.T) {
	b := pt.Backend(t, echoSocket)
	s := serve(t, plain(pt.Route("chat.test", "/", b), pt.Route("shop.test", "/", b)), func(l *proxy.Limits) { l.Requests, l.Files = 400, 160 })
	open := 0
	for open < 100 && local(t).upgrade("chat.test") == "101" {
		open++
	}
	pt.Equal(t, "websockets", open, 60)
	contains(t, "another site", local(t).ask("GET /", "Host: shop.test"), "shop.test/")
	contains(t, "troubles", fmt.Sprint(s.Troubles()), "share 1 chat.test/")
}

func TestForward_GivesARequestThatCrashesATaskToNoOther(t *testing.T) {
	var crashes atomic.Int64
	route := pt.Route("a.test", "/")
	route.Tasks = map[netip.Addr]string{netip.MustParseAddr("127.0.0.1"): "task"}
	for range 3 {
		l := pt.Must(net.Listen("tcp", "127.0.0.1:0"))
		route.Backends = append(route.Backends, pt.Serve(t, l, &http.Server{Handler: http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/export" {
				crashes.Add(1)
				l.Close()
				panic(http.ErrAbortHandler)
			}
		})}))
	}
	s, c := serve(t, plain(route)), local(t)
	for range 6 {
		pt.Equal(t, "answer", c.ask("GET /", "Host: a.test"), "")
	}
	pt.Equal(t, "export", c.ask("GET /export", "Host: a.test"), "502")
	pt.Equal(t, "crashes", crashes.Load(), 1)
	r := lastRequest(t, s)
	pt.Equal(t, "log", fmt.Sprint(r.Backend.IsValid(), " ", r.Task, ": ", r.Cause), "true task: the task closed the connection")
}

// With the kernel's default, the proxy would have to wait until the client has taken a megabyte.
func TestForward_KeepsASlowSteadyDownload(t *testing.T) {
	needs.Slow(t)
	const size = 12 << 20
	b := pt.Backend(t, func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(make([]byte, size)) })
	serve(t, plain(pt.Route("a.test", "/", b)), func(l *proxy.Limits) { l.Stall = 2 * time.Second })
	c := local(t)
	_ = c.Conn.(*net.TCPConn).SetReadBuffer(64 << 10)
	fmt.Fprint(c, "GET / HTTP/1.1\r\nHost: a.test\r\n\r\n")
	resp := pt.Must(http.ReadResponse(c.Reader, nil)) //nolint:bodyclose // the next line does
	defer resp.Body.Close()
	got := pt.Must(io.CopyN(io.Discard, resp.Body, 4<<20))
	pace := time.NewTicker(100 * time.Millisecond)
	defer pace.Stop()
	for range 25 {
		<-pace.C
		got += pt.Must(io.CopyN(io.Discard, resp.Body, 32<<10))
	}
	rest, _ := io.Copy(io.Discard, resp.Body)
	pt.Equal(t, "bytes", got+rest, size)
}

func TestForward_WaitsWhileAClientEmptiesItsBuffer(t *testing.T) {
	needs.Slow(t)
	const size = 12 << 20
	b := pt.Backend(t, func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(make([]byte, size)) })
	serve(t, plain(pt.Route("a.test", "/", b)), func(l *proxy.Limits) { l.Stall = time.Second })
	c := local(t)
	_ = c.Conn.(*net.TCPConn).SetReadBuffer(200 << 10)
	fmt.Fprint(c, "GET / HTTP/1.1\r\nHost: a.test\r\n\r\n")
	resp := pt.Must(http.ReadResponse(c.Reader, nil)) //nolint:bodyclose // the next line does
	defer resp.Body.Close()
	got := pt.Must(io.CopyN(io.Discard, resp.Body, 4<<20))
	pace := time.NewTicker(100 * time.Millisecond)
	defer pace.Stop()
	for range 16 { // too little for the kernel to ask for more
		<-pace.C
		got += pt.Must(io.CopyN(io.Discard, resp.Body, 1<<10))
	}
	rest, _ := io.Copy(io.Discard, resp.Body)
	pt.Equal(t, "bytes", got+rest, size)
}

func TestForwardAuth_DoesNotBelieveASiteThatAnswersEveryPath(t *testing.T) {
	wiki := labelled(pt.Route("wiki.test", "/", pt.Backend(t, pt.Says("secret"))), "forward-auth=http://a.test/oauth2/auth")
	front := pt.Route("a.test", "/", pt.Backend(t, pt.Says("front page")))
	s := serve(t, plain(wiki, front))
	pt.Equal(t, "before the login service exists", local(t).ask("GET /", "Host: wiki.test"), "503")
	contains(t, "cause", lastRequest(t, s).Cause, "not an authentication service")

	// Like a portal, it has a page at every other path.
	login := pt.Backend(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/oauth2/auth" && r.Header.Get("Cookie") == "" {
			w.WriteHeader(http.StatusUnauthorized)
		}
	})
	for _, c := range []proxy.Config{plain(wiki, front, pt.Route("a.test", "/oauth2", login)), plain(wiki, pt.Route("a.test", "/", login))} {
		s.Set(c)
		pt.Equal(t, "a member", local(t).ask("GET /", "Host: wiki.test", "Cookie: a=b"), "secret")
		pt.Equal(t, "a stranger", local(t).ask("GET /", "Host: wiki.test"), "401")
	}
}

func TestHealth_FailsOnceTasksHaveMovedWithoutTheNode(t *testing.T) {
	c := plain(pt.Route("a.test", "/", netip.MustParseAddrPort("192.0.2.1:80"))) // the tests' namespace has no route there
	c.HealthPath = "/up"
	s := serve(t, c)
	health := func() string { return strings.TrimSpace(local(t).ask("GET /up", "Host: 127.0.0.1")) }
	pt.Equal(t, "with the node", local(t).ask("GET /", "Host: a.test"), "502")
	s.NodeLeft()
	pt.Equal(t, "before a request fails", health(), "ok")
	pt.Equal(t, "without the node", local(t).ask("GET /", "Host: a.test"), "503")
	pt.Equal(t, "afterwards", health(), "503")
	s.Set(c)
	pt.Equal(t, "when the node is back", health(), "ok")
}
