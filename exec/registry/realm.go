package registry

import (
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"regexp"
	"strings"

	"github.com/containerd/errdefs"

	"skep/store/errkind"
)

// realms allows token servers at private addresses for registries that are trusted. The library
// refuses all of these, because a registry on the internet could have the node send requests
// into its own network. A registry is trusted if it is at a private address itself, or in the
// node file. The library then gets a name in place of the token server's address.
type realms struct {
	next http.RoundTripper
	// registry is the registry's host; known says that the node file has it.
	registry string
	known    bool
}

// standIn ends a name that stands for an address; no real name ends like that.
const standIn = ".address.invalid"

var realmOf = regexp.MustCompile(`(?i)\brealm="([^"]*)"`)

func (t *realms) RoundTrip(r *http.Request) (*http.Response, error) {
	if name, ok := strings.CutSuffix(r.URL.Hostname(), standIn); ok {
		// A registry may send such a name, too, so the address is checked again.
		addr, err := netip.ParseAddr(strings.ReplaceAll(name, "-", ":"))
		if err != nil || !t.trusts(addr) {
			return nil, errkind.Errorf(errdefs.ErrPermissionDenied, "registry %s points to a token server in the node's own network, which is not allowed", t.registry)
		}
		r = r.Clone(r.Context())
		r.URL.Host = withPort(addr.String(), r.URL.Port())
		r.Host = r.URL.Host
	}
	resp, err := t.next.RoundTrip(r)
	if err != nil || resp.StatusCode != http.StatusUnauthorized {
		return resp, err
	}
	for i, challenge := range resp.Header.Values("WWW-Authenticate") {
		resp.Header["Www-Authenticate"][i] = realmOf.ReplaceAllStringFunc(challenge, t.rename)
	}
	return resp, nil
}

// rename replaces the address in realm="URL" by a name if it is trusted.
func (t *realms) rename(realm string) string {
	u, err := url.Parse(realmOf.FindStringSubmatch(realm)[1])
	if err != nil || u.Host == t.registry {
		return realm
	}
	addr, err := netip.ParseAddr(u.Hostname())
	if err != nil || !t.trusts(addr.Unmap()) {
		return realm
	}
	u.Host = withPort(strings.ReplaceAll(addr.Unmap().String(), ":", "-")+standIn, u.Port())
	return `realm="` + u.String() + `"`
}

func withPort(host, port string) string {
	if port == "" {
		return strings.TrimSuffix(net.JoinHostPort(host, ""), ":")
	}
	return net.JoinHostPort(host, port)
}

// metadata is the address of clouds' metadata services, which have secrets. It is in a private
// range.
var metadata = netip.MustParseAddr("fd00:ec2::254")

func (t *realms) trusts(realm netip.Addr) bool {
	host := (&url.URL{Host: t.registry}).Hostname()
	if realm.IsLoopback() {
		return loopback(host)
	}
	own, err := netip.ParseAddr(host)
	private := err == nil && own.Unmap().IsPrivate() || loopback(host)
	return realm.IsPrivate() && realm != metadata && (private || t.known)
}
