package dns01

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/miekg/dns"
)

// fudge is how many seconds the server's clock may differ from ours.
const fudge = 300

// updater sends dynamic updates (RFC 2136) that are signed with a key (TSIG, RFC 8945).
type updater struct {
	zone, server string
	key          tsigKey
}

// tsigKey has its name and algorithm with a final dot, and its secret in base64.
type tsigKey struct{ name, algorithm, secret string }

func newUpdater(zone, server, credentials string) (Provider, error) {
	if server == "" {
		return nil, errors.New("server: specify the zone's primary name server, which accepts the updates")
	}
	address, err := ServerAddress(server)
	if err != nil {
		return nil, fmt.Errorf("server: %w", err)
	}
	key, err := parseKey(credentials)
	if err != nil {
		return nil, fmt.Errorf("credentials: %w", err)
	}
	return &updater{zone: zone, server: address, key: key}, nil
}

// parseKey reads a key as BIND's tsig-keygen prints it, or a line [ALGORITHM:]NAME:SECRET. The output of
// Knot's keymgr begins with such a line, as a comment.
func parseKey(text string) (tsigKey, error) {
	find := func(pattern string) string {
		if m := regexp.MustCompile(pattern).FindStringSubmatch(text); m != nil {
			return m[1]
		}
		return ""
	}
	key := tsigKey{name: find(`\bkey\s+"?([^\s"{]+)"?\s*\{`), algorithm: find(`\balgorithm\s+"?([\w.-]+)`), secret: find(`\bsecret\s+"([^"]*)"`)}
	if key.name == "" {
		line, _, _ := strings.Cut(strings.TrimLeft(text, "# \t\r\n"), "\n")
		switch parts := strings.Split(strings.TrimSpace(line), ":"); len(parts) {
		case 2:
			key = tsigKey{algorithm: dns.HmacSHA256, name: parts[0], secret: parts[1]}
		case 3:
			key = tsigKey{algorithm: parts[0], name: parts[1], secret: parts[2]}
		}
	}
	_, isName := dns.IsDomainName(key.name)
	if secret, err := base64.StdEncoding.DecodeString(key.secret); err != nil || len(secret) == 0 || !isName {
		return tsigKey{}, errors.New("expected a TSIG key as printed by 'tsig-keygen' or 'keymgr -t', or a line ALGORITHM:NAME:SECRET")
	}
	key.name = dns.CanonicalName(key.name)
	key.algorithm = dns.CanonicalName(key.algorithm)
	if !slices.Contains([]string{dns.HmacSHA1, dns.HmacSHA224, dns.HmacSHA256, dns.HmacSHA384, dns.HmacSHA512}, key.algorithm) {
		return tsigKey{}, errors.New("the key's algorithm is not hmac-sha1, hmac-sha224, hmac-sha256, hmac-sha384 or hmac-sha512")
	}
	return key, nil
}

// Add implements [Provider].
func (u *updater) Add(ctx context.Context, name, value string) error {
	return u.send(ctx, name, value, (*dns.Msg).Insert)
}

// Remove implements [Provider].
func (u *updater) Remove(ctx context.Context, name, value string) error {
	return u.send(ctx, name, value, (*dns.Msg).Remove)
}

func (u *updater) send(ctx context.Context, name, value string, change func(*dns.Msg, []dns.RR)) error {
	m := new(dns.Msg).SetUpdate(dns.Fqdn(u.zone))
	header := dns.RR_Header{Name: dns.Fqdn(name), Rrtype: dns.TypeTXT, Class: dns.ClassINET, Ttl: ttl}
	change(m, []dns.RR{&dns.TXT{Hdr: header, Txt: []string{value}}})
	m.SetTsig(u.key.name, u.key.algorithm, fudge, time.Now().Unix())
	client := dns.Client{Net: "tcp", Timeout: requestTimeout / 3, TsigSecret: map[string]string{u.key.name: u.key.secret}}
	reply, _, err := client.ExchangeContext(ctx, m, u.server)
	// A server does not sign its refusal of a key, so err may be set too. The reply says more, and comes first.
	if reply != nil && reply.Rcode != dns.RcodeSuccess {
		return fmt.Errorf("%s responded with %s: %s", u.server, dns.RcodeToString[reply.Rcode], u.advice(reply))
	}
	return err
}

func (u *updater) advice(reply *dns.Msg) string {
	switch tsig := reply.IsTsig(); {
	case tsig != nil && tsig.Error == dns.RcodeBadTime:
		return "its clock and the manager's differ by more than five minutes"
	case tsig != nil && tsig.Error == dns.RcodeBadSig:
		return "the server has a different secret for this key"
	}
	return "check that it is the primary server of the zone " + u.zone + ", knows the key, and lets it change TXT records"
}
