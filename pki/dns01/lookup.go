package dns01

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/miekg/dns"
)

// Setting a TXT record is not enough for an ACME challenge. The record's name may be an alias (CNAME) into another zone,
// and the record takes time to reach all name servers. A validation that fails for either reason counts against the
// authority's limits. This file follows the aliases, and waits for the name servers.

const (
	queryTimeout = 3 * time.Second
	maxAliases   = 8
	maxServers   = 32
)

// Resolver looks names up. The zero value asks the machine's name servers.
type Resolver struct {
	// Servers are HOST:PORT.
	Servers []string
}

// RecordOf returns the name of the record that validates a host, which may be a wildcard.
func RecordOf(host string) string { return "_acme-challenge." + strings.TrimPrefix(host, "*.") }

// Follow returns the name at which the authority finds a record: the end of its aliases (CNAME).
func (r Resolver) Follow(ctx context.Context, name string) (string, error) {
	for range maxAliases {
		target, err := r.alias(ctx, name)
		if err != nil || target == "" {
			return name, err
		}
		// The alias may come from a wildcard record, which a random name then matches too. Our TXT record will hide such
		// an alias, so we do not follow it.
		_, parent, _ := strings.Cut(name, ".")
		if other, _ := r.alias(ctx, "_"+strings.ToLower(rand.Text())+"."+parent); other == target {
			return name, nil
		}
		name = target
	}
	return "", fmt.Errorf("the aliases (CNAME) of %s form a loop", name)
}

func (r Resolver) alias(ctx context.Context, name string) (string, error) {
	records, err := r.lookUp(ctx, name, dns.TypeCNAME)
	for _, rr := range records {
		if alias, ok := rr.(*dns.CNAME); ok && strings.EqualFold(alias.Hdr.Name, name+".") {
			return strings.ToLower(strings.TrimSuffix(alias.Target, ".")), nil
		}
	}
	return "", err
}

// lookUp returns the answer of the first server that has one.
func (r Resolver) lookUp(ctx context.Context, name string, kind uint16) ([]dns.RR, error) {
	servers := r.Servers
	if len(servers) == 0 {
		config, err := dns.ClientConfigFromFile("/etc/resolv.conf")
		if err != nil {
			return nil, err
		}
		for _, server := range config.Servers {
			servers = append(servers, net.JoinHostPort(server, config.Port))
		}
	}
	for _, server := range servers {
		if reply := ask(ctx, server, name, kind); reply != nil {
			return reply.Answer, nil
		}
	}
	return nil, fmt.Errorf("no DNS response for %s: check the domain's name servers, and the DNS resolvers that the managers use", name)
}

// ask sends one query to a server. It returns nil unless the server gives an answer, which may be that there is no such
// name.
func ask(ctx context.Context, server, name string, kind uint16) *dns.Msg {
	question := new(dns.Msg).SetQuestion(dns.Fqdn(name), kind)
	client := dns.Client{Timeout: queryTimeout}
	reply, _, err := client.ExchangeContext(ctx, question, server)
	if reply != nil && reply.Truncated {
		client.Net = "tcp"
		reply, _, err = client.ExchangeContext(ctx, question, server)
	}
	if err != nil || (reply.Rcode != dns.RcodeSuccess && reply.Rcode != dns.RcodeNameError) {
		return nil
	}
	return reply
}

// Delegated reports whether a name lies in a separate zone that is delegated below zone. It returns false if DNS does
// not answer.
func (r Resolver) Delegated(ctx context.Context, name, zone string) bool {
	for ; strings.HasSuffix(name, "."+zone); _, name, _ = strings.Cut(name, ".") {
		records, _ := r.lookUp(ctx, name, dns.TypeNS)
		for _, rr := range records {
			if ns, ok := rr.(*dns.NS); ok && strings.EqualFold(ns.Hdr.Name, name+".") {
				return true
			}
		}
	}
	return false
}

// nameServers returns the addresses of the servers of the closest zone that has a name.
func (r Resolver) nameServers(ctx context.Context, name string) (servers []string) {
	for zone := name; zone != ""; _, zone, _ = strings.Cut(zone, ".") {
		records, _ := r.lookUp(ctx, zone, dns.TypeNS) // the caller reports that there are none
		for _, rr := range records {
			if ns, ok := rr.(*dns.NS); ok && strings.EqualFold(ns.Hdr.Name, zone+".") {
				servers = append(servers, r.addresses(ctx, ns.Ns)...)
			}
		}
		if len(servers) > 0 {
			break
		}
	}
	slices.Sort(servers)
	return servers[:min(len(servers), maxServers)]
}

func (r Resolver) addresses(ctx context.Context, host string) (all []string) {
	for _, kind := range []uint16{dns.TypeA, dns.TypeAAAA} {
		records, _ := r.lookUp(ctx, host, kind) // the other addresses have to do
		for _, rr := range records {
			switch a := rr.(type) {
			case *dns.A:
				all = append(all, net.JoinHostPort(a.A.String(), "53"))
			case *dns.AAAA:
				all = append(all, net.JoinHostPort(a.AAAA.String(), "53"))
			}
		}
	}
	return all
}

// Await returns when the authoritative name servers have a value in a TXT record. given lists those servers, separated
// by commas. If it is empty, they are found by the NS records. Await never asks a recursive resolver for the record,
// because that would cache its absence.
//
// A server that does not answer is ignored if another has the value, because the authority cannot ask it either.
func (r Resolver) Await(ctx context.Context, name, value, given string) error {
	servers := strings.FieldsFunc(given, func(c rune) bool { return c == ',' })
	if len(servers) == 0 {
		servers = r.nameServers(ctx, name)
	}
	const advice = "specify other name servers with 'skep http dns add --name-servers'"
	if len(servers) == 0 {
		return fmt.Errorf("DNS has no name servers for %s: check the zone's NS records, or %s", name, advice)
	}
	cause := errors.New("the name servers of " + name + " could not be queried in time")
	for wait := 100 * time.Millisecond; ; wait = min(2*wait, 3*time.Second) {
		have, lack := survey(ctx, servers, name, value)
		deadline, limited := ctx.Deadline()
		switch {
		case ctx.Err() != nil || limited && !time.Now().Before(deadline): // the survey was cut short
			return cause
		case len(lack) > 0:
			cause = fmt.Errorf("the TXT record %s is set, but has not reached the name server %s: check that this server receives the zone's updates, or %s",
				name, strings.Join(lack, ", "), advice)
		case len(have) == 0:
			cause = fmt.Errorf("no name server of %s responds (%s): make them reachable from the managers, or %s", name, strings.Join(servers, ", "), advice)
		default:
			return nil
		}
		if pause(ctx, wait) != nil {
			return cause
		}
	}
}

// survey returns the servers that have a value at a record, and those that say they don't.
func survey(ctx context.Context, servers []string, name, value string) (have, lack []string) {
	replies := make([]*dns.Msg, len(servers))
	var queries sync.WaitGroup
	for i, server := range servers {
		queries.Go(func() { replies[i] = ask(ctx, server, name, dns.TypeTXT) })
	}
	queries.Wait()
	isValue := func(rr dns.RR) bool {
		txt, ok := rr.(*dns.TXT)
		return ok && strings.Join(txt.Txt, "") == value
	}
	for i, reply := range replies {
		switch {
		case reply == nil:
		case slices.ContainsFunc(reply.Answer, isValue):
			have = append(have, servers[i])
		default:
			lack = append(lack, servers[i])
		}
	}
	return have, lack
}
