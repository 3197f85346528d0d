// Package dns01 implements the ACME DNS-01 challenge (RFC 8555, 8.4). It sets and removes the TXT records that prove
// control of a domain to a CA, and waits until the zone's name servers serve them. Its errors never contain
// credentials.
//
// Names are in lower case and have no final dot.
package dns01

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"strings"
	"time"
)

// The kinds of providers. Package store/httproute/dnsjob implements Command, and this package the others.
const (
	RFC2136    = "rfc2136"
	Cloudflare = "cloudflare"
	Hetzner    = "hetzner"
	Command    = "command"
)

// The keys of a provider's options and credentials. They are stored.
const (
	// OptionServer is the address of a name server that takes updates, or the URL of an API.
	OptionServer = "server"
	// OptionNameServers lists, with commas, the servers to wait for in place of those of the NS records.
	OptionNameServers = "name-servers"
	// CredentialFile is the content of the file that the user gave.
	CredentialFile = "file"
)

const (
	ttl            = 60 // seconds; no provider's minimum is higher
	requestTimeout = 30 * time.Second
	maxResponse    = 1 << 20
)

// Provider changes TXT records. Both methods leave the record's other values alone, since a wildcard and
// its bare name are validated at the same record. Both may be repeated.
type Provider interface {
	Add(ctx context.Context, name, value string) error
	Remove(ctx context.Context, name, value string) error
}

// New returns the provider of a zone. server may be empty for one that has an API.
func New(kind, zone, server, credentials string) (Provider, error) {
	if kind == RFC2136 {
		return newUpdater(zone, server, credentials)
	}
	if kind != Cloudflare && kind != Hetzner {
		return nil, fmt.Errorf("provider: %.40q is not a supported DNS provider: expected %s, %s, %s or %s", kind, RFC2136, Cloudflare, Hetzner, Command)
	}
	token := strings.TrimSpace(credentials)
	if token == "" || strings.ContainsFunc(token, func(c rune) bool { return c <= ' ' || c > '~' || c == '"' }) {
		return nil, errors.New("credentials: expected a file that contains only the API token")
	}
	if err := checkURL(server); err != nil {
		return nil, err
	}
	server = strings.TrimSuffix(server, "/")
	if kind == Cloudflare {
		return newCloudflare(zone, server, token), nil
	}
	return newHetzner(zone, server, token), nil
}

// checkURL refuses an API URL to which the token would be sent unencrypted. Plain HTTP is allowed only on loopback.
func checkURL(text string) error {
	if text == "" {
		return nil
	}
	if u, err := url.Parse(text); err == nil && u.Host != "" && u.User == nil && u.RawQuery == "" {
		addr, _ := netip.ParseAddr(u.Hostname()) // a name gives the zero value
		if u.Scheme == "https" || u.Scheme == "http" && addr.IsLoopback() {
			return nil
		}
	}
	return errors.New("server: expected the https URL of the provider's API, without a password; omit it to use the default")
}

// ServerAddress returns HOST:PORT for a name server that is given with or without a port.
func ServerAddress(text string) (string, error) {
	host, port, err := net.SplitHostPort(text)
	if err != nil {
		host, port = strings.Trim(text, "[]"), "53"
	}
	_, addrErr := netip.ParseAddr(host)
	_, portErr := netip.ParseAddrPort("127.0.0.1:" + port)
	odd := func(c rune) bool { return c <= ' ' || c > '~' || strings.ContainsRune("/:@[],", c) }
	badName := addrErr != nil && strings.ContainsFunc(host, odd)
	if host == "" || portErr != nil || badName {
		return "", fmt.Errorf("%.100q is not a name server such as ns1.example.com or 192.0.2.1:53", text)
	}
	return net.JoinHostPort(host, port), nil
}

// relative returns a name as the APIs spell it within a zone.
func relative(name, zone string) string {
	if name == zone {
		return "@"
	}
	return strings.TrimSuffix(name, "."+zone)
}

// without returns err with the token removed from its text, because an API may repeat the token in an error.
func without(token string, err error) error {
	if err == nil {
		return nil
	}
	return errors.New(strings.ReplaceAll(err.Error(), token, "TOKEN"))
}

func pause(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
