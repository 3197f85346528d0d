package httproute

import (
	"fmt"
	"slices"
	"strings"

	"skep/store/httpspec"
	"skep/store/object"
)

// An ACME authority, such as Let's Encrypt, validates a host either by an HTTP request or by a TXT record (DNS-01). A
// wildcard needs the record. This file finds out which hosts the configured DNS providers can set records for.

// OptionFor is the option of a DNS provider that lists further domains, separated by commas. Their challenge records are
// aliases (CNAME) of names in the provider's zone, so the provider validates them too.
const OptionFor = "for"

// Within reports whether a name is a domain, or lies below it.
func Within(name, domain string) bool { return name == domain || strings.HasSuffix(name, "."+domain) }

// Provider returns the DNS provider with the longest zone that contains a name, or nil.
func Provider(p *object.Proxy, name string) (closest *object.DNSProvider) {
	for i := range p.DNS {
		if Within(name, p.DNS[i].Zone) && (closest == nil || len(p.DNS[i].Zone) > len(closest.Zone)) {
			closest = &p.DNS[i]
		}
	}
	return closest
}

// ByDNS reports whether the authority validates a host by a DNS record, and not by a request.
func ByDNS(p *object.Proxy, host string) bool {
	return slices.ContainsFunc(p.DNS, func(d object.DNSProvider) bool {
		domains := append(strings.Split(d.Options[OptionFor], ","), d.Zone)
		return slices.ContainsFunc(domains, func(domain string) bool { return domain != "" && Within(host, domain) })
	})
}

// checkWildcards refuses a wildcard for which the authority could not issue a certificate.
func (d Draft) checkWildcards(routes []httpspec.Route) error {
	settings, exist := d.State.Proxies.Get(object.ProxyID)
	for i := range routes {
		r := &routes[i]
		for _, host := range r.Names() {
			if r.TLS == httpspec.Auto && httpspec.Wildcard(host) && (!exist || !ByDNS(settings, host)) {
				return fmt.Errorf("label %s: %s is a wildcard, which needs a DNS provider for its zone: "+
					"add one with 'skep http dns add', or set the label to secret:NAME or internal", r.Label("tls"), host)
			}
		}
	}
	return nil
}
