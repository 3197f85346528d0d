package certificates

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"syscall"

	"skep/store/httpspec"
)

// An ACME authority validates a host name by fetching a challenge from it over HTTP, and limits how often that may
// fail. Before the leader places an order, it therefore fetches a test challenge itself, from each address of the
// name. This file makes that request as the authority would, and classifies the result for the message to the user.

// maxRedirects is the limit of Let's Encrypt.
const maxRedirects = 10

// reply is what one address of a name did with the request for a challenge.
type reply int

const (
	right   reply = iota
	wrong         // another server answered
	astray        // a redirect did not lead to the answer
	silent        // nothing answered
	noRoute       // this node has no route to the address, so it cannot tell
)

// fetch requests a challenge from one address, and follows redirects as an authority does (RFC 8555, 8.3): to
// names only, on the ports 80 and 443, and without verifying certificates. cause explains wrong and astray.
func fetch(ctx context.Context, resolver *net.Resolver, addr netip.Addr, host, token, answer string) (_ reply, cause string) {
	if !reachable(addr) {
		return wrong, "no CA can reach such an address"
	}
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	transport := &http.Transport{
		DisableKeepAlives: true, MaxResponseHeaderBytes: 64 << 10, TLSClientConfig: &tls.Config{InsecureSkipVerify: true},
		DialContext: dialer(resolver, host, addr),
	}
	at := &url.URL{Scheme: "http", Host: host, Path: httpspec.ChallengePath + token}
	for redirects := 0; ; redirects++ {
		status, body, next, err := get(ctx, transport, at)
		switch {
		case err != nil && redirects > 0:
			return astray, fmt.Sprintf("to %s, where the request fails: %s", origin(at), detail(err))
		case errors.Is(err, syscall.ENETUNREACH) || errors.Is(err, syscall.EADDRNOTAVAIL) || errors.Is(err, syscall.EAFNOSUPPORT):
			return noRoute, ""
		case err != nil:
			return silent, ""
		case status == http.StatusOK && body == answer:
			return right, ""
		case next == nil && redirects == 0:
			return wrong, fmt.Sprintf("it responds to the challenge with a different page, status %d", status)
		case next == nil && !strings.HasSuffix(at.Path, token):
			return astray, "to another path at " + origin(at)
		case next == nil:
			return astray, fmt.Sprintf("to %s, which returns a different page, status %d", origin(at), status)
		case !followed(next):
			return astray, fmt.Sprintf("to %s, but CAs follow redirects only to host names, on ports 80 and 443", origin(next))
		case redirects == maxRedirects:
			return astray, "in a loop"
		}
		at = next
	}
}

func reachable(addr netip.Addr) bool { return addr.IsGlobalUnicast() || addr.IsLoopback() }

// dialer connects to addr for the host that is checked, and looks other names up.
func dialer(resolver *net.Resolver, host string, addr netip.Addr) func(context.Context, string, string) (net.Conn, error) {
	d := net.Dialer{Resolver: resolver, Control: func(_, address string, _ syscall.RawConn) error {
		if to, err := netip.ParseAddrPort(address); err != nil || !reachable(to.Addr().Unmap()) {
			return errors.New("no CA can reach its address")
		}
		return nil
	}}
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		if name, port, _ := net.SplitHostPort(address); strings.EqualFold(name, host) {
			address = net.JoinHostPort(addr.String(), port)
		}
		return d.DialContext(ctx, network, address)
	}
}

// get returns the start of a page. next is nil unless that is a redirect.
func get(ctx context.Context, transport *http.Transport, at *url.URL) (status int, body string, next *url.URL, err error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, at.String(), nil)
	if err != nil {
		return 0, "", nil, err
	}
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return 0, "", nil, err
	}
	defer resp.Body.Close()
	text, _ := io.ReadAll(io.LimitReader(resp.Body, 1<<10)) // after a read error, the text fails the comparison
	if location := resp.Header.Get("Location"); resp.StatusCode/100 == 3 && location != "" {
		next, _ = at.Parse(location) // nil after an error
	}
	return resp.StatusCode, strings.TrimSpace(string(text)), next, nil
}

// followed reports whether an authority follows a redirect to u.
func followed(u *url.URL) bool {
	_, err := netip.ParseAddr(u.Hostname())
	return (u.Scheme == "http" || u.Scheme == "https") && err != nil && slices.Contains([]string{"", "80", "443"}, u.Port())
}

// origin returns the scheme and host of u for a message. The path and the query may differ from attempt to attempt.
func origin(u *url.URL) string {
	return fmt.Sprintf("%.100s", &url.URL{Scheme: u.Scheme, Host: u.Host})
}
