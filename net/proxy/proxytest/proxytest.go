// Package proxytest has what the tests and benchmarks of the proxy share: certificates, backends and
// clients. They are meant for a network namespace of the test's own.
package proxytest

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"io"
	"net"
	"net/http"
	"net/netip"
	"testing"
	"time"

	"skep/net/proxy"
	"skep/store/httpspec"
)

// Must returns v, and panics after an error.
func Must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// Pair returns a self-signed certificate.
func Pair(names ...string) proxy.KeyPair {
	key := Must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	template := &x509.Certificate{DNSNames: names, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour)}
	return proxy.KeyPair{
		Chain: pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: Must(x509.CreateCertificate(rand.Reader, template, template, key.Public(), key))}),
		Key:   pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: Must(x509.MarshalPKCS8PrivateKey(key))}),
	}
}

// Route returns a route without TLS, whose service is named after its host and path.
func Route(host, path string, backends ...netip.AddrPort) proxy.Route {
	return proxy.Route{Route: httpspec.Route{Hosts: []string{host}, Path: path, TLS: httpspec.Off}, Service: host + path, Backends: backends}
}

// Config serves routes with TLS, and a certificate for each host.
func Config(routes ...proxy.Route) proxy.Config {
	c := proxy.Config{HTTP: true, Routes: routes, Certificates: map[string]proxy.KeyPair{}}
	for i := range routes {
		routes[i].TLS = httpspec.Internal
		for _, host := range routes[i].Names() {
			c.Certificates[routes[i].Certificate(host)] = Pair(host)
		}
	}
	return c
}

// Backend serves HTTP/1.1 and h2c on loopback.
func Backend(tb testing.TB, h http.HandlerFunc) netip.AddrPort {
	tb.Helper()
	return Serve(tb, Must(net.Listen("tcp", "127.0.0.1:0")), &http.Server{Handler: h})
}

// Serve runs a server until the test ends.
func Serve(tb testing.TB, l net.Listener, s *http.Server) netip.AddrPort {
	tb.Helper()
	s.Protocols = new(http.Protocols)
	s.Protocols.SetHTTP1(true)
	s.Protocols.SetUnencryptedHTTP2(true)
	go func() { _ = s.Serve(l) }()
	tb.Cleanup(func() { _ = s.Close() })
	return l.Addr().(*net.TCPAddr).AddrPort()
}

// Says returns a handler that answers with a text.
func Says(text string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, text) }
}

// Client sends all requests to 127.0.0.1, accepts any certificate, and follows no redirect.
func Client(tb testing.TB, http2 bool) *http.Client {
	tb.Helper()
	t := &http.Transport{
		TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, ForceAttemptHTTP2: http2,
		DialContext: func(ctx context.Context, _, address string) (net.Conn, error) {
			_, port, _ := net.SplitHostPort(address)
			return new(net.Dialer).DialContext(ctx, "tcp", "127.0.0.1:"+port)
		},
	}
	tb.Cleanup(t.CloseIdleConnections)
	return &http.Client{Transport: t, Timeout: time.Minute, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
}

// Get returns what [Text] does for a URL.
func Get(c *http.Client, url string) string {
	return Do(c, Must(http.NewRequest(http.MethodGet, url, nil)))
}

// Do returns what [Text] does for a request, or the error.
func Do(c *http.Client, r *http.Request) string {
	resp, err := c.Do(r)
	if err != nil {
		return err.Error()
	}
	defer resp.Body.Close()
	return Text(resp)
}

// Text returns the body of a response with status 200, and else the status and the location.
func Text(resp *http.Response) string {
	body, err := io.ReadAll(resp.Body)
	switch {
	case err != nil:
		return err.Error()
	case resp.StatusCode != http.StatusOK:
		return resp.Status[:3] + resp.Header.Get("Location")
	}
	return string(body)
}

// Await waits for a condition.
func Await(tb testing.TB, what string, holds func() bool) {
	tb.Helper()
	for deadline := time.Now().Add(30 * time.Second); !holds(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(deadline) {
			tb.Fatalf("waited in vain until %s", what)
		}
	}
}

// Equal fails a test that has not got what it wants.
func Equal[T comparable](tb testing.TB, what string, got, want T) {
	tb.Helper()
	if got != want {
		tb.Errorf("%s: got %v, want %v", what, got, want)
	}
}
