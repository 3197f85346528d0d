package proxy_test

import (
	"crypto/sha1" //nolint:gosec // a format of htpasswd
	"encoding/base64"
	"flag"
	"fmt"
	"net/http/cookiejar"
	"net/netip"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	pt "skep/net/proxy/proxytest"
	"skep/store/needs"
)

var peers = flag.String("peers", "", "the directory that .ci/site-peers prints")

// peer returns a command that ends with the test.
func peer(t *testing.T, program string, args ...string) *exec.Cmd {
	t.Helper()
	if *peers == "" {
		needs.Extra(t, "needs -peers: run make test-sites")
	}
	cmd := exec.CommandContext(t.Context(), filepath.Join(*peers, program), args...)
	cmd.Env = []string{"NODE_PATH=" + filepath.Join(*peers, "node_modules")}
	cmd.Stdout, cmd.Stderr = t.Output(), t.Output()
	return cmd
}

func start(t *testing.T, cmd *exec.Cmd) {
	t.Helper()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() })
}

func file(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestPeers_HAProxyChecksHealthAndNamesClients(t *testing.T) {
	haproxy := peer(t, "haproxy", "-db", "-f", file(t, `
global
  maxconn 100
defaults
  mode tcp
  timeout connect 5s
  timeout client 30s
  timeout server 30s
  option httpchk GET /healthz
listen clear
  bind 127.0.0.1:8080
  server node 127.0.0.1:80 source 127.0.0.2 send-proxy check inter 100ms fall 1 rise 1
listen secure
  bind 127.0.0.1:8443
  server node 127.0.0.1:443 source 127.0.0.2 send-proxy-v2 proxy-v2-options crc32c check port 80 inter 100ms fall 1 rise 1
`))
	b := pt.Backend(t, echoRequest)
	c := pt.Config(pt.Route("a.test", "/", b))
	c.Routes = append(c.Routes, pt.Route("off.test", "/", b))
	c.Balancers = []netip.Prefix{netip.MustParsePrefix("127.0.0.2/32")}
	s := serve(t, c)
	start(t, haproxy)
	served := func(url string) bool {
		resp, err := pt.Client(t, true).Get(url)
		return err == nil && resp.Body.Close() == nil
	}
	pt.Await(t, "it has checked", func() bool { return len(s.Requests(0)) >= 4 })
	pt.Await(t, "it takes the node for ill", func() bool { return !served("http://off.test:8080/") && !served("https://a.test:8443/") })
	c.HealthPath = "/healthz"
	s.Set(c)
	for _, url := range []string{"http://off.test:8080/", "https://a.test:8443/"} {
		pt.Await(t, "it uses the node", func() bool { return served(url) })
		contains(t, url, pt.Get(pt.Client(t, true), url), "X-Forwarded-For: 127.0.0.1|")
	}
}

func TestPeers_OAuth2ProxySignsIn(t *testing.T) {
	hash := sha1.Sum([]byte("sesame")) //nolint:gosec // see the import
	start(t, peer(t, "conda/bin/oauth2-proxy", "--http-address=127.0.0.1:4180", "--reverse-proxy", "--upstream=static://202", "--set-xauthrequest",
		"--provider=github", "--client-id=unused", "--client-secret=unused", "--email-domain=*", "--cookie-secret=0123456789abcdef",
		"--htpasswd-file="+file(t, "ann:{SHA}"+base64.StdEncoding.EncodeToString(hash[:])+"\n")))
	authorizer := netip.MustParseAddrPort("127.0.0.1:4180")
	app := labelled(pt.Route("a.test", "/", pt.Backend(t, echoRequest)), "forward-auth=https://auth.test/", "forward-auth-headers=X-Auth-Request-User")
	serve(t, pt.Config(app, pt.Route("a.test", "/oauth2", authorizer), pt.Route("auth.test", "/", authorizer)))
	c := pt.Client(t, true)
	c.Jar = pt.Must(cookiejar.New(nil))
	pt.Await(t, "it shows its form", func() bool { return pt.Get(c, "https://a.test/orders") == "403" })
	resp := pt.Must(c.PostForm("https://a.test/oauth2/sign_in", url.Values{"username": {"ann"}, "password": {"sesame"}, "rd": {"/orders"}})) //nolint:bodyclose // the next line does
	defer resp.Body.Close()
	pt.Equal(t, "sign in", pt.Text(resp), "302/orders")
	contains(t, "signed in", pt.Get(c, "https://a.test/orders"), "a.test/orders ", "X-Auth-Request-User: ann|")
}

// A session of socket.io begins with several requests, which fail unless one task gets them all.
func TestPeers_SocketIONeedsTheCookie(t *testing.T) {
	const client = `
		const socket = require('socket.io-client').io('http://127.0.0.1', {withCredentials: true, reconnection: false});
		const fail = () => process.exit(1);
		socket.on('connect_error', fail).on('disconnect', fail);
		const upgraded = new Promise((done) => socket.io.on('open', () => socket.io.engine.on('upgrade', done)));
		upgraded.then(() => socket.emit('echo', () => process.exit(0)));
		setTimeout(fail, 20000);`
	route := pt.Route("127.0.0.1", "/")
	for _, port := range []string{"3001", "3002", "3003"} {
		start(t, peer(t, "conda/bin/node", "-e", `new (require('socket.io').Server)(`+port+`).on('connection', (s) => s.on('echo', (answer) => answer()))`))
		route.Backends = append(route.Backends, netip.MustParseAddrPort("127.0.0.1:"+port))
		pt.Await(t, "it listens", func() bool { return pt.Get(pt.Client(t, false), fmt.Sprintf("http://127.0.0.1:%s/", port)) == "404" })
	}
	s := serve(t, plain(route))
	pt.Equal(t, "it works without the cookie", peer(t, "conda/bin/node", "-e", client).Run() == nil, false)
	s.Set(plain(labelled(route, "sticky=true")))
	pt.Equal(t, "with the cookie", peer(t, "conda/bin/node", "-e", client).Run(), nil)
}
