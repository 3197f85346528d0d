package registry

import (
	"crypto/tls"
	"net"
	"net/http"
	"net/netip"
	"time"

	"github.com/containerd/errdefs"

	"skep/store/errkind"
)

// guard refuses plain HTTP to other machines, whether by a name, a mirror, a redirect or a token
// server. Only the node file can allow it.
type guard struct {
	next     http.RoundTripper
	insecure bool
}

func (g *guard) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Scheme != "https" && !g.insecure && !loopback(r.URL.Hostname()) {
		return nil, errkind.Errorf(errdefs.ErrPermissionDenied,
			"%s does not support HTTPS; plain HTTP is allowed only for registries on this machine and those listed as insecure in the node file", r.URL.Host)
	}
	return g.next.RoundTrip(r)
}

// loopback reports whether a host is this machine.
func loopback(host string) bool {
	if host == "localhost" {
		return true
	}
	a, err := netip.ParseAddr(host)
	return err == nil && a.Unmap().IsLoopback()
}

// connections makes a transport with timeouts for everything but bodies. Those of a mirror are
// short, because the registry itself can be used instead.
func connections(h Host, mirror bool) http.RoundTripper {
	dial, shake, answer := 30*time.Second, 15*time.Second, 60*time.Second
	if mirror {
		dial, shake, answer = 3*time.Second, 5*time.Second, 15*time.Second
	}
	t := &http.Transport{
		Proxy:                 http.ProxyFromEnvironment,
		DialContext:           (&net.Dialer{Timeout: dial, KeepAlive: 30 * time.Second}).DialContext,
		ForceAttemptHTTP2:     true,
		MaxIdleConns:          16,
		MaxIdleConnsPerHost:   8,
		IdleConnTimeout:       30 * time.Second,
		TLSHandshakeTimeout:   shake,
		ResponseHeaderTimeout: answer,
	}
	if h.Insecure || h.CA != nil {
		t.TLSClientConfig = &tls.Config{RootCAs: h.CA, InsecureSkipVerify: h.Insecure} //nolint:gosec // the node file says so
	}
	return t
}
