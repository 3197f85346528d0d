package proxyapi

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"maps"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"

	"skep/admin/api"
	"skep/admin/engine/httpapi"
	"skep/admin/engine/swarmstate"
	"skep/pki/dns01"
	"skep/store"
	"skep/store/errkind"
	"skep/store/httproute"
	"skep/store/httproute/dnsjob"
	"skep/store/httpspec"
	"skep/store/labelspec"
	"skep/store/object"
)

// A certificate for a wildcard, or for a host that the Internet cannot reach, is validated by a TXT record in DNS
// (ACME's challenge dns-01). To set such records, the leader needs a "provider" for the zone: the credentials of its
// DNS service, or a command. This file serves "skep http dns add" and "rm". Wrong credentials would otherwise show
// only at the next renewal, so a new provider first has to pass a trial.

const (
	maxProviders = 32
	// maxProvider is the most bytes of a provider's options and credentials.
	maxProvider = 16 << 10
	// maxTrial bounds the wait for the name servers, and removalTime the removal of the trial's record.
	maxTrial    = 2 * time.Hour
	removalTime = 2 * time.Minute
)

// addDNS stores a provider, if a test record that is set through it appears on the zone's name servers.
func (a *API) addDNS(w http.ResponseWriter, r *http.Request) error {
	req, err := api.Decode[api.NewDNSProvider](r)
	if err != nil {
		return err
	}
	provider, err := parseProvider(req)
	if err != nil {
		return httpapi.Invalid("%v", err)
	}
	if req.Timeout < 0 || req.Timeout > maxTrial {
		return httpapi.Invalid("timeout: want a duration of up to 2h, such as 30m")
	}
	add := func(s *store.Snapshot, tx *store.Tx) error { return replaceProvider(s, tx, provider.Zone, &provider) }
	s, err := a.State.Read(r.Context())
	if err != nil {
		return err
	}
	// The trial can take hours, so first check the change in a transaction that is never proposed.
	draft := store.Begin(s)
	if err = add(s, draft); err != nil {
		return err
	}
	if err = draft.Require(draft.Needs()); err != nil {
		return err
	}
	if err = a.try(r.Context(), provider, cmp.Or(req.Timeout, api.DNSTrialTime)); err != nil {
		return httpapi.Invalid("the DNS provider was not stored: %.1000v", err)
	}
	if err = a.State.Change(r.Context(), add); err != nil {
		return err
	}
	return api.Reply(w, api.DNSProvider{Zone: provider.Zone, Kind: provider.Kind, Options: provider.Options})
}

func (a *API) removeDNS(w http.ResponseWriter, r *http.Request) error {
	req, err := api.Decode[api.DNSProvider](r)
	if err != nil {
		return err
	}
	zone, _ := parseName(req.Zone) // an invalid name matches no provider, and is reported as not found
	if err = a.State.Change(r.Context(), func(s *store.Snapshot, tx *store.Tx) error { return replaceProvider(s, tx, zone, nil) }); err != nil {
		return err
	}
	return api.Reply(w, struct{}{})
}

// replaceProvider sets the provider of a zone, or removes it if next is nil. It refuses a change that would leave a
// wildcard certificate without a provider, because that could no longer be renewed.
func replaceProvider(s *store.Snapshot, tx *store.Tx, zone string, next *object.DNSProvider) error {
	old, ok := s.Proxies.Get(object.ProxyID)
	if !ok {
		return errDisabled
	}
	p := swarmstate.Clone(old)
	p.DNS = slices.DeleteFunc(p.DNS, func(d object.DNSProvider) bool { return d.Zone == zone })
	switch {
	case next == nil && len(p.DNS) == len(old.DNS):
		return errkind.Errorf(errdefs.ErrNotFound, "that zone has no DNS provider: list the zones that have one with 'skep http dns ls'")
	case next != nil && len(p.DNS) >= maxProviders:
		return httpapi.Invalid("a swarm can have at most %d DNS providers: use --for to add domains to an existing provider", maxProviders)
	case next != nil:
		p.DNS = append(p.DNS, *next)
		slices.SortFunc(p.DNS, func(a, b object.DNSProvider) int { return cmp.Compare(a.Zone, b.Zone) })
	case len(p.DNS) == 0:
		p.DNS = nil // unlike an empty list, nil does not require the format level of this field
	}
	for _, n := range httproute.Wanted(s) {
		needsProvider := n.Mode == httpspec.Auto && httpspec.Wildcard(n.Host)
		if needsProvider && httproute.ByDNS(old, n.Host) && !httproute.ByDNS(p, n.Host) {
			return errkind.Errorf(errdefs.ErrConflict, "the certificate of %s could no longer be renewed without this DNS provider: "+
				"remove its route first, or set its label skep.http.tls to secret:NAME or internal", n.Host)
		}
	}
	tx.Update(p)
	return nil
}

// try runs the trial of a provider: it sets a TXT record as the leader would, waits until the name servers have it,
// and removes it again, even if the wait fails.
func (a *API) try(ctx context.Context, zone object.DNSProvider, timeout time.Duration) error {
	provider, err := a.provider(ctx, zone)
	if err != nil {
		return err
	}
	name, err := a.trialRecord(ctx, zone)
	if err != nil {
		return err
	}
	value := "skep-trial-" + rand.Text()
	if err = provider.Add(ctx, name, value); err != nil {
		return fmt.Errorf("set the TXT record %s: %w", name, err)
	}
	waiting, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	awaitErr := a.DNS.Await(waiting, name, value, zone.Options[dns01.OptionNameServers])
	if awaitErr != nil {
		awaitErr = fmt.Errorf("%w; if the provider needs more than %v, specify a longer --timeout", awaitErr, timeout)
	}
	removing, stop := context.WithTimeout(context.WithoutCancel(ctx), removalTime)
	defer stop()
	if err = provider.Remove(removing, name, value); err != nil {
		err = fmt.Errorf("remove the TXT record %s: %w", name, err)
	}
	return cmp.Or(awaitErr, err)
}

// provider returns the client for a provider's DNS service. A provider of the kind Command runs as a job of the
// swarm.
func (a *API) provider(ctx context.Context, zone object.DNSProvider) (dns01.Provider, error) {
	credentials := zone.Credentials[dns01.CredentialFile]
	if zone.Kind != dns01.Command {
		return dns01.New(zone.Kind, zone.Zone, zone.Options[dns01.OptionServer], credentials)
	}
	s, err := a.State.Swarm.Store(ctx)
	if err != nil {
		return nil, err
	}
	return dnsjob.New(s, zone.Zone, zone.Options, credentials)
}

// trialRecord returns the name of the TXT record for the trial. It is named like those that the leader sets, because
// the provider's credentials may allow no others. With the option "for", a provider also validates domains outside
// its zone, whose challenge records are aliases (CNAMEs) into the zone. The trial then follows the first such domain.
func (a *API) trialRecord(ctx context.Context, zone object.DNSProvider) (string, error) {
	domain, _, _ := strings.Cut(zone.Options[httproute.OptionFor], ",")
	name, err := a.DNS.Follow(ctx, dns01.RecordOf(cmp.Or(domain, zone.Zone)))
	switch {
	case err != nil || httproute.Within(name, zone.Zone):
		return name, err
	case domain == "":
		return dns01.RecordOf("skep-trial." + zone.Zone), nil // the zone's own challenge record is an alias out of the zone
	}
	// The domain's own record is no alias into the zone, but those of its subdomains may be. Use the zone's record.
	return dns01.RecordOf(zone.Zone), nil
}

// parseProvider validates a request, and returns the provider in its stored form.
func parseProvider(req api.NewDNSProvider) (p object.DNSProvider, err error) {
	p = object.DNSProvider{Kind: req.Kind, Options: map[string]string{}}
	if p.Zone, err = parseDomain(req.Zone); err != nil {
		return p, fmt.Errorf("zone: %w", err)
	}
	optionsOfKind := []string{dns01.OptionServer}
	if req.Kind == dns01.Command {
		optionsOfKind = []string{dnsjob.OptionImage, dnsjob.OptionCommand, dnsjob.OptionConstraint}
	}
	size := len(req.Credentials)
	for _, key := range slices.Sorted(maps.Keys(req.Options)) {
		value := req.Options[key]
		switch {
		case value == "":
			continue
		case key == httproute.OptionFor:
			value, err = parseList(value, parseDomain)
		case key == dns01.OptionNameServers:
			value, err = parseList(value, dns01.ServerAddress)
		case !slices.Contains(optionsOfKind, key):
			err = fmt.Errorf("the provider %.40q has no such option", req.Kind)
		}
		if err != nil {
			return p, fmt.Errorf("%.40s: %w", key, err)
		}
		p.Options[key] = value
		size += len(value)
	}
	if size > maxProvider {
		return p, fmt.Errorf("credentials: the credentials and options together must not exceed %d KiB", maxProvider>>10)
	}
	if req.Credentials != "" {
		p.Credentials = map[string]string{dns01.CredentialFile: req.Credentials}
	}
	return p, nil
}

func parseList(text string, parse func(string) (string, error)) (_ string, err error) {
	items := strings.Split(text, ",")
	for i := range items {
		if items[i], err = parse(strings.TrimSpace(items[i])); err != nil {
			return "", err
		}
	}
	return strings.Join(items, ","), nil
}

// parseName validates a host name, and normalises it as for an HTTP route. It does so by parsing the labels of a
// made-up route, so that both always follow the same rules.
func parseName(text string) (host string, ok bool) {
	routes, err := httpspec.Parse(map[string]string{labelspec.HTTPPrefix + "host": text, labelspec.HTTPPrefix + "port": "1", labelspec.HTTPPrefix + "tls": "off"})
	if err != nil || len(routes[0].Hosts) != 1 {
		return "", false
	}
	return routes[0].Hosts[0], true
}

func parseDomain(text string) (string, error) {
	name, ok := parseName(text)
	if _, err := netip.ParseAddr(name); !ok || err == nil || httpspec.Wildcard(name) {
		return "", fmt.Errorf("%.100q is not a domain such as example.com", text)
	}
	return name, nil
}
