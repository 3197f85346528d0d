package proxy_test

import (
	"bufio"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/crypto/bcrypt"
	"golang.org/x/sys/unix"

	"skep/net/link/linktest"
	"skep/net/proxy"
	pt "skep/net/proxy/proxytest"
	"skep/store/httpspec"
	"skep/store/needs"
)

func TestMain(m *testing.M) { linktest.Main(m) }

// serve runs a server on the ports of c.
func serve(t *testing.T, c proxy.Config, change ...func(*proxy.Limits)) *proxy.Server {
	t.Helper()
	limits := proxy.DefaultLimits()
	for _, f := range change {
		f(&limits)
	}
	s := proxy.NewServer(limits)
	s.Set(c)
	var running sync.WaitGroup
	running.Go(func() { _ = s.Run(t.Context()) })
	t.Cleanup(running.Wait)
	for p := range c.Ports() {
		f := bind(p)
		if err := s.Listen(t.Context(), p, f); err != nil {
			t.Fatal(err)
		}
		f.Close()
	}
	return s
}

func bind(p proxy.Port) *os.File {
	address := fmt.Sprint(":", p.Number)
	if p.UDP {
		config := net.ListenConfig{Control: func(_, _ string, c syscall.RawConn) error {
			return c.Control(func(fd uintptr) { _ = unix.SetsockoptInt(int(fd), unix.IPPROTO_IPV6, unix.IPV6_RECVPKTINFO, 1) })
		}}
		c := pt.Must(config.ListenPacket(context.Background(), "udp6", address))
		defer c.Close()
		return pt.Must(c.(*net.UDPConn).File())
	}
	l := pt.Must(net.Listen(map[bool]string{false: "tcp4", true: "tcp6"}[p.IPv6], address))
	defer l.Close()
	return pt.Must(l.(*net.TCPListener).File())
}

func plain(routes ...proxy.Route) proxy.Config { return proxy.Config{HTTP: true, Routes: routes} }

// wire is a connection on which a test writes the bytes itself.
type wire struct {
	net.Conn
	*bufio.Reader
}

func (w wire) Read(b []byte) (int, error) { return w.Reader.Read(b) }

func dial(t *testing.T, from, to string) wire {
	t.Helper()
	d := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(from)}}
	return wrap(t, pt.Must(d.Dial("tcp", to)))
}

func wrap(t *testing.T, c net.Conn) wire {
	t.Helper()
	t.Cleanup(func() { c.Close() })
	_ = c.SetDeadline(time.Now().Add(30 * time.Second))
	return wire{c, bufio.NewReader(c)}
}

// ask sends a request line without its version, and lines of the header.
func (w wire) ask(line string, header ...string) string {
	fmt.Fprintf(w, "%s HTTP/1.1\r\n%s\r\n\r\n", line, strings.Join(header, "\r\n"))
	return w.answer()
}

func (w wire) answer() string {
	resp, err := http.ReadResponse(w.Reader, nil)
	if err != nil {
		return "closed"
	}
	defer resp.Body.Close()
	return pt.Text(resp)
}

func local(t *testing.T) wire {
	t.Helper()
	return dial(t, "127.0.0.1", "127.0.0.1:80")
}

func echoRequest(w http.ResponseWriter, r *http.Request) {
	var header strings.Builder
	_ = r.Header.Write(&header)
	fmt.Fprint(w, r.Host, r.RequestURI, " ", strings.ReplaceAll(header.String(), "\r\n", "|"))
}

func TestServer_AnswersByHostAndPort(t *testing.T) {
	b := pt.Backend(t, pt.Says("ok"))
	c := pt.Config(pt.Route("a.test", "/", b), pt.Route("empty.test", "/"), pt.Route("*.w.test", "/", b), pt.Route("new.test", "/", b))
	c.Routes[0].Redirects = []string{"www.a.test"}
	c.Certificates["internal/www.a.test"] = pt.Pair("www.a.test")
	delete(c.Certificates, "internal/new.test")
	c.Routes = append(c.Routes, pt.Route("off.test", "/", b))
	c.Challenges = map[string]string{"token": "answer"}
	s := serve(t, c)
	for url, want := range map[string]string{
		"https://a.test/": "ok", "https://x.w.test/": "ok", "http://off.test/": "ok",
		"http://a.test/x%2F?secret": "301https://a.test/x%2F?secret", "http://www.a.test/x": "301https://a.test/x",
		"https://www.a.test/x": "301https://a.test/x", "https://empty.test/": "503", "http://new.test/": "503", "http://unknown.test/": "404",
		"https://unknown.test/": "unrecognized name", "https://off.test/": "unrecognized name", "https://new.test/": "unrecognized name",
		"http://unknown.test" + httpspec.ChallengePath + "token": "answer", "http://off.test" + httpspec.ChallengePath + "other": "ok",
	} {
		for _, http2 := range []bool{false, true} {
			if got := pt.Get(pt.Client(t, http2), url); !strings.HasSuffix(got, want) {
				t.Errorf("%s: got %s, want %s", url, got, want)
			}
		}
	}
	pt.Equal(t, "POST", local(t).ask("POST /x", "Host: a.test"), "308https://a.test/x")
	pt.Equal(t, "absolute form", local(t).ask("GET http://unknown.test/", "Host: off.test"), "404")
	pt.Equal(t, "CONNECT", local(t).ask("CONNECT off.test:80", "Host: off.test"), "400")
	pt.Equal(t, "IPv6", dial(t, "::1", "[::1]:80").ask("GET /ä", "Host: off.test"), "ok")
	secure := wrap(t, pt.Must(tls.Dial("tcp", "[::1]:443", &tls.Config{ServerName: "x.w.test", InsecureSkipVerify: true})))
	for host, want := range map[string]string{"y.w.test": "ok", "a.test": "421", "off.test": "421", "unknown.test": "404"} {
		pt.Equal(t, host, secure.ask("GET /", "Host: "+host), want)
	}

	pt.Await(t, "all have ended", func() bool { return s.Stats().OpenRequests == 0 })
	pt.Equal(t, "all counts", s.Stats().Services["a.test/"].Total, proxy.Counts{0, 2, 7})
	pt.Equal(t, "recent counts", s.Stats().Services["a.test/"].Recent, proxy.Counts{0, 2, 7})
	var requests, failed uint64
	for _, r := range s.Stats().Routes {
		if r.Service == "a.test/" || r.Service == "empty.test/" {
			requests += r.Requests
			failed += r.Errors
		}
	}
	pt.Equal(t, "requests and errors of a route that works and one without tasks", [2]uint64{requests, failed}, [2]uint64{11, 2})
	pt.Equal(t, "handshakes", s.Stats().Refused[proxy.RefusedHandshake], 6)
	lines := s.Requests(0)
	if text := fmt.Sprint(lines); strings.Contains(text, "secret") || !strings.Contains(text, "/%C3%A4") {
		t.Errorf("requests: %s", text)
	}
	pt.Equal(t, "later requests", len(s.Requests(lines[len(lines)-3].Sequence)), 2)
}

func TestServer_BelievesOnlyTrustedProxies(t *testing.T) {
	b := pt.Backend(t, echoRequest)
	c := plain(pt.Route("a.test", "/app", b), pt.Route("a.test", "/inside", b))
	c.Trusted, c.Routes[0].Strip = []netip.Prefix{netip.MustParsePrefix("127.0.0.2/32")}, true
	c.Routes[1].Allow = []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8"), netip.MustParsePrefix("127.0.0.2/31")}
	serve(t, c)
	forged := []string{
		"Host: A.test.", "X-Forwarded-For: 10.1.1.1, 192.0.2.1", "X-Forwarded-Proto: https", "X_Forwarded_For: 1", "x.real_ip: 1", "X-Real-IP: 1",
		"Forwarded: for=1", "X-Forwarded-Prefix: /p", "Proxy: 1", "Connection: X-Real-IP, Hop, Upgrade", "Hop: 1", "Upgrade: h2c",
	}
	pt.Equal(t, "client", local(t).ask("GET /app/a%2Fb|?x=;", forged...), "a.test/a%2Fb|?x=; X-Forwarded-For: 127.0.0.1|X-Forwarded-Host: a.test|"+
		"X-Forwarded-Port: 80|X-Forwarded-Prefix: /app|X-Forwarded-Proto: http|X-Real-Ip: 127.0.0.1|")
	trusted := dial(t, "127.0.0.2", "127.0.0.1:80")
	pt.Equal(t, "proxy", trusted.ask("GET /app", forged...), "a.test/ Forwarded: for=1|X-Forwarded-For: 10.1.1.1, 192.0.2.1, 127.0.0.2|"+
		"X-Forwarded-Host: a.test|X-Forwarded-Port: 443|X-Forwarded-Prefix: /p/app|X-Forwarded-Proto: https|X-Real-Ip: 192.0.2.1|")
	pt.Equal(t, "claim", local(t).ask("GET /inside", "Host: a.test", "X-Forwarded-For: 10.1.1.1"), "403")
	for chain, want := range map[string]string{"10.1.1.1, 192.0.2.1": "403", "10.1.1.1, nonsense": "403", "192.0.2.1, 10.1.1.1:5, 127.0.0.2": "a.t"} {
		pt.Equal(t, chain, trusted.ask("GET /inside", "Host: a.test", "X-Forwarded-For: "+chain)[:3], want)
	}
}

func TestServer_AsksForPasswords(t *testing.T) {
	b := pt.Backend(t, func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, "ok", r.Header.Get("Authorization")) })
	c := plain(pt.Route("a.test", "/", b), pt.Route("nobody.test", "/", b))
	c.Routes[0].Auth, c.Routes[1].Auth = "users", "users"
	c.Routes[0].Users = map[string]string{"ann": string(pt.Must(bcrypt.GenerateFromPassword([]byte("right"), bcrypt.MinCost)))}
	s, client := serve(t, c), pt.Client(t, false)
	for _, try := range [][2]string{
		{"a.test", "401"},
		{"ann:right@a.test", "ok"},
		{"ann:right@a.test", "ok"},
		{"ann:wrong@a.test", "401"},
		{"bob:right@a.test", "401"},
		{"ann:right@nobody.test", "401"},
		{":@nobody.test", "401"},
	} {
		pt.Equal(t, try[0], pt.Get(client, "http://"+try[0]), try[1])
	}
	changed := c.Routes[0]
	changed.Users = map[string]string{"ann": string(pt.Must(bcrypt.GenerateFromPassword([]byte("new"), bcrypt.MinCost)))}
	s.Set(plain(changed))
	pt.Equal(t, "old password", pt.Get(client, "http://ann:right@a.test"), "401")
}

func TestServer_WrongPasswordsDoNotStarveAnotherSite(t *testing.T) {
	const guesses = 200
	b := pt.Backend(t, pt.Says("ok"))
	c := plain(pt.Route("a.test", "/", b), pt.Route("b.test", "/", b))
	for i, cost := range []int{9, bcrypt.MinCost} {
		c.Routes[i].Auth, c.Routes[i].Users = "users", map[string]string{"a": string(pt.Must(bcrypt.GenerateFromPassword([]byte("b"), cost)))}
	}
	s := serve(t, c, func(l *proxy.Limits) { l.Login = time.Minute })
	for i := range guesses {
		fmt.Fprint(dial(t, fmt.Sprint("127.0.1.", i+1), "127.0.0.1:80"), "GET / HTTP/1.1\r\nHost: a.test\r\nAuthorization: Basic eDp4\r\n\r\n")
	}
	pt.Await(t, "they wait", func() bool { return s.Stats().OpenRequests+len(s.Requests(0)) >= guesses })
	pt.Equal(t, "answer", pt.Get(pt.Client(t, false), "http://a:b@b.test"), "ok")
	pt.Equal(t, "guesses still wait", s.Stats().Refused[proxy.RefusedPassword] < guesses-10, true)
}

func TestServer_RefusesBeyondItsLimits(t *testing.T) {
	release := make(chan struct{})
	s := serve(t, plain(pt.Route("a.test", "/", pt.Backend(t, func(http.ResponseWriter, *http.Request) { <-release }))), func(l *proxy.Limits) {
		l.Connections, l.ClientConnections, l.Requests, l.ClientRequests = 4, 2, 2, 1
	})
	defer close(release)
	refused := func(from string) bool {
		c, err := (&net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(from)}}).Dial("tcp", "127.0.0.1:80")
		return err != nil || wrap(t, c).ask("GET /", "Host: b.test") == "closed"
	}
	for i, from := range []string{"127.0.0.1", "127.0.0.2"} {
		fmt.Fprint(dial(t, from, "127.0.0.1:80"), "GET / HTTP/1.1\r\nHost: a.test\r\n\r\n")
		pt.Await(t, "it runs", func() bool { return s.Stats().OpenRequests == i+1 })
		pt.Equal(t, "another request", dial(t, from, "127.0.0.1:80").ask("GET /", "Host: a.test"), []string{"429", "503"}[i])
		pt.Equal(t, "another connection", refused(from), true)
	}
	pt.Equal(t, "another client", refused("127.0.0.3"), true)
	pt.Equal(t, "refusals", fmt.Sprint(s.Stats().Refused), "map[client:2 full:3]")
}

func TestServer_RefusesWithoutMemory(t *testing.T) {
	s := serve(t, plain(), func(l *proxy.Limits) { l.Memory = 1 })
	pt.Get(pt.Client(t, false), "http://a.test/")
	pt.Equal(t, "refusals", fmt.Sprint(s.Stats().Refused), "map[memory:1]")
}

func TestServer_GivesUpOnSlowClients(t *testing.T) {
	needs.Slow(t)
	b := pt.Backend(t, func(w http.ResponseWriter, r *http.Request) {
		_, err := io.Copy(io.Discard, r.Body)
		for chunk := make([]byte, 1<<16); err == nil; {
			_, err = w.Write(chunk)
		}
	})
	s := serve(t, pt.Config(pt.Route("a.test", "/", b)), func(l *proxy.Limits) { l.Header, l.Stall = time.Second, time.Second })
	secure := func() wire {
		return wrap(t, pt.Must(tls.Dial("tcp", "[::1]:443", &tls.Config{ServerName: "a.test", InsecureSkipVerify: true})))
	}
	pt.Equal(t, "long header", secure().ask("GET /", "Host: a.test", "A: "+strings.Repeat("a", 40<<10)), "431")
	silent, body := dial(t, "::1", "[::1]:443"), secure()
	fmt.Fprint(body, "POST / HTTP/1.1\r\nHost: a.test\r\nContent-Length: 2\r\n\r\nx")
	fmt.Fprint(secure(), "GET / HTTP/1.1\r\nHost: a.test\r\n\r\n")
	resp := pt.Must(pt.Client(t, true).Get("https://a.test/")) //nolint:bodyclose // the next line does
	defer resp.Body.Close()
	pt.Equal(t, "no handshake", silent.answer(), "closed")
	pt.Equal(t, "half a body", body.answer(), "408")
	pt.Await(t, "the readers are cut", func() bool { return len(s.Requests(0)) == 3 })
}

func TestServer_KnowsATaskThatAnswersNothing(t *testing.T) {
	release := make(chan struct{})
	route := pt.Route("a.test", "/", pt.Backend(t, func(w http.ResponseWriter, _ *http.Request) {
		<-release
		fmt.Fprint(w, "done")
	}))
	s := serve(t, plain(route))
	silent := func() bool { return s.Stats().Services[route.Service].Tasks[route.Backends[0].Addr()].Silent }
	pt.Equal(t, "without a request", silent(), false)
	c := local(t)
	fmt.Fprint(c, "GET / HTTP/1.1\r\nHost: a.test\r\n\r\n")
	pt.Await(t, "it is silent", silent)
	close(release)
	pt.Equal(t, "the answer", c.answer(), "done")
	pt.Equal(t, "after the answer", silent(), false)
}
