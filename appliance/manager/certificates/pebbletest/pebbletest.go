// Package pebbletest runs Pebble, the test CA of Let's Encrypt, and its DNS server for a test.
//
// Both listen on fixed ports of one address, so they belong in a network namespace that the test has
// made. Pebble resolves names only with that DNS server, which has no record until the test sets one.
// packaging/scripts/pebble builds the programs.
package pebbletest

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"skep/store/needs"
)

const (
	acmePort          = 14000
	managementPort    = 15000
	dnsManagementPort = 8055
)

// Config says where and how Pebble runs.
type Config struct {
	// Address is the one to listen on. It must exist in the namespace.
	Address netip.Addr
	// Within runs a function on a thread in the network namespace, like DoInNetwork of a node of
	// package nodetest. It is called concurrently. Nil means the test's own namespace.
	Within func(func() error) error
	// DNSPort is 53 by default, and ChallengePort, from which Pebble fetches challenges, 80.
	DNSPort, ChallengePort uint16
	// Lifetime is that of certificates, in whole seconds; 90 days by default.
	Lifetime time.Duration
	// Resolver is another DNS server for Pebble to ask, such as that of [Pebble.StartKnot].
	Resolver netip.AddrPort
	// Keys make Pebble require an external account binding. They are in base64url, by their IDs.
	Keys map[string]string
}

// Pebble is a running authority. It ends with the test.
type Pebble struct {
	// Directory is the URL for ACME clients, and ServerRoot the certificate, in PEM, that verifies its server.
	Directory  string
	ServerRoot []byte
	// DNS is the address of the DNS server.
	DNS netip.AddrPort

	cfg    Config
	dir    string
	client *http.Client
	stop   func()
}

// Start starts Pebble and its DNS server, and waits until both answer.
func Start(tb testing.TB, cfg Config) *Pebble {
	tb.Helper()
	needs.Slow(tb) // Pebble is downloaded and built first
	if cfg.Within == nil {
		cfg.Within = onThread
	}
	p := &Pebble{cfg: cfg, dir: tb.TempDir(), DNS: netip.AddrPortFrom(cfg.Address, cmp.Or(cfg.DNSPort, 53))}
	p.Directory = "https://" + p.at(acmePort) + "/dir"
	p.writeConfig(tb)
	p.run(tb, "pebble-challtestsrv", "-dnsserver", p.DNS.String(), "-management", p.at(dnsManagementPort),
		"-http01=", "-https01=", "-tlsalpn01=", "-doh=", "-defaultIPv4=", "-defaultIPv6=")
	p.await(tb, p.at(dnsManagementPort), p.DNS.String())
	p.startAuthority(tb)
	return p
}

func (p *Pebble) startAuthority(tb testing.TB) {
	tb.Helper()
	p.stop = p.run(tb, "pebble", "-config", filepath.Join(p.dir, "config.json"), "-dnsserver", cmp.Or(p.cfg.Resolver, p.DNS).String())
	p.await(tb, p.at(acmePort), p.at(managementPort))
}

// Restart replaces the authority with one that has no accounts, no orders and another root.
func (p *Pebble) Restart(tb testing.TB) {
	tb.Helper()
	p.stop()
	p.startAuthority(tb)
}

// SetAddresses replaces the A and AAAA records of a host. Pebble asks only one of the addresses: the
// first of IPv6, or else the first of IPv4.
func (p *Pebble) SetAddresses(tb testing.TB, host string, addrs ...netip.Addr) {
	tb.Helper()
	records := map[string][]netip.Addr{"a": nil, "aaaa": nil}
	for _, addr := range addrs {
		kind := "aaaa"
		if addr.Is4() {
			kind = "a"
		}
		records[kind] = append(records[kind], addr)
	}
	server := "http://" + p.at(dnsManagementPort)
	for kind, list := range records {
		p.request(tb, server+"/clear-"+kind, map[string]any{"host": host})
		if len(list) > 0 {
			p.request(tb, server+"/add-"+kind, map[string]any{"host": host, "addresses": list})
		}
	}
}

// Resolver returns a resolver that asks the DNS server.
func (p *Pebble) Resolver() *net.Resolver {
	return &net.Resolver{PreferGo: true, Dial: func(ctx context.Context, network, _ string) (net.Conn, error) {
		return p.dial(ctx, network, p.DNS.String())
	}}
}

// Root returns the certificate, in PEM, that verifies the certificates which Pebble issues.
func (p *Pebble) Root(tb testing.TB) []byte {
	tb.Helper()
	return p.request(tb, "https://"+p.at(managementPort)+"/roots/0", nil)
}

// SuggestRenewal sets the window in the renewal information of a certificate.
func (p *Pebble) SuggestRenewal(tb testing.TB, chain []byte, start, end time.Time) {
	tb.Helper()
	info := marshal(tb, map[string]any{"suggestedWindow": map[string]any{"start": start, "end": end}})
	p.request(tb, "https://"+p.at(managementPort)+"/set-renewal-info/", map[string]any{"Certificate": string(chain), "ARIResponse": string(info)})
}

// Log returns what the authority has logged, also before a restart.
func (p *Pebble) Log() string {
	text, _ := os.ReadFile(filepath.Join(p.dir, "pebble.log")) // it exists since Start
	return string(text)
}

// Orders returns how many orders were placed.
func (p *Pebble) Orders() int { return strings.Count(p.Log(), "Added order ") }

// Replacements returns how many orders named the certificate that they renew.
func (p *Pebble) Replacements() int { return strings.Count(p.Log(), " is a replacement of ") }

func (p *Pebble) at(port uint16) string { return netip.AddrPortFrom(p.cfg.Address, port).String() }

func (p *Pebble) dial(ctx context.Context, network, address string) (conn net.Conn, err error) {
	err = p.cfg.Within(func() (failed error) {
		conn, failed = new(net.Dialer).DialContext(ctx, network, address)
		return failed
	})
	return conn, err
}

// request posts body as JSON, or gets the URL if body is nil.
func (p *Pebble) request(tb testing.TB, url string, body map[string]any) []byte {
	tb.Helper()
	send := func() (*http.Response, error) { return p.client.Get(url) }
	if body != nil {
		text := marshal(tb, body)
		send = func() (*http.Response, error) { return p.client.Post(url, "application/json", bytes.NewReader(text)) }
	}
	resp, err := send()
	if err != nil {
		tb.Fatal(err)
	}
	defer resp.Body.Close()
	var answer bytes.Buffer
	if _, err = answer.ReadFrom(resp.Body); err != nil || resp.StatusCode != http.StatusOK {
		tb.Fatalf("%s: %s %s, %v", url, resp.Status, &answer, err)
	}
	return answer.Bytes()
}

func marshal(tb testing.TB, v any) []byte {
	tb.Helper()
	text, err := json.Marshal(v)
	check(tb, err)
	return text
}

func check(tb testing.TB, err error) {
	tb.Helper()
	if err != nil {
		tb.Fatal(err)
	}
}
