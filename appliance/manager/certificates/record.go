package certificates

import (
	"context"
	"fmt"
	"time"

	"skep/pki/dns01"
	"skep/store/httproute"
	"skep/store/httproute/dnsjob"
	"skep/store/object"
)

// To validate a host name by DNS (ACME's dns-01), the leader sets a TXT record through the user's DNS provider, waits
// until the name servers have it, and removes it afterwards. The name and value are saved in the certificate's order
// before the TXT record is set, and cleared only after its removal, so a new leader can clean up.
//
// A job is one attempt for one certificate. j.record() is that certificate in the store, not a DNS record.

const (
	// propagation is how long one attempt waits for the name servers. The next one goes on waiting.
	propagation = time.Minute
	// maxRemovals is how often a leader tries to remove a record. One that stays does no harm.
	maxRemovals = 10
)

// locate returns the name at which the TXT record for the job's host belongs, after following CNAME records, and the
// provider of that zone.
func (j *job) locate(ctx context.Context) (string, *object.DNSProvider, error) {
	first := dns01.RecordOf(j.record().Host)
	name, err := j.keeper.dns.Follow(ctx, first)
	if err != nil {
		return "", nil, &attemptError{local: true, text: err.Error()}
	}
	if zone := httproute.Provider(j.settings, name); zone != nil {
		return name, zone, nil
	}
	text := fmt.Sprintf("%s is an alias of %s, whose zone has no DNS provider: add one with 'skep http dns add', or remove the CNAME record", first, name)
	if name == first {
		text = first + " is not in a zone that has a DNS provider: add a CNAME record that points from it into such a zone"
	}
	return "", nil, &attemptError{local: true, text: text}
}

func (j *job) provider(zone *object.DNSProvider) (dns01.Provider, error) {
	credentials := zone.Credentials[dns01.CredentialFile]
	if zone.Kind == dns01.Command {
		return dnsjob.New(j.keeper.Store, zone.Zone, zone.Options, credentials)
	}
	return dns01.New(zone.Kind, zone.Zone, zone.Options[dns01.OptionServer], credentials)
}

// presentRecord sets the TXT record of a challenge to value, and returns when the authority could read it.
func (j *job) presentRecord(ctx context.Context, value string) error {
	name, zone, err := j.locate(ctx)
	if err != nil {
		return err
	}
	if stored := j.record().Order; stored.Record != name || stored.Value != value {
		j.removeEarlierRecord(ctx)
		if _, err = j.update(ctx, func(c *object.Certificate) { c.Order.Record, c.Order.Value = name, value }); err != nil {
			return err
		}
	}
	if j.memory.added != value { // otherwise an earlier attempt has set it, and only the wait goes on
		var provider dns01.Provider
		if provider, err = j.provider(zone); err == nil {
			err = provider.Add(ctx, name, value)
		}
		if err != nil {
			return &attemptError{text: fmt.Sprintf("the DNS provider of %s (%s) did not set the record %s: %s; "+
				"to change its settings or credentials, run 'skep http dns add' again", zone.Zone, zone.Kind, name, detail(err))}
		}
		j.memory.added = value
	}
	ctx, cancel := context.WithTimeout(ctx, j.keeper.propagation)
	defer cancel()
	if err = j.keeper.dns.Await(ctx, name, value, zone.Options[dns01.OptionNameServers]); err != nil {
		j.memory.added = "" // the record may have been removed, so the next attempt sets it again
		return &attemptError{text: err.Error()}
	}
	return nil
}

// removeEarlierRecord removes the TXT record of an earlier challenge. It only logs a failure, which must not hold up
// the certificate.
func (j *job) removeEarlierRecord(ctx context.Context) {
	if err := j.removeRecord(ctx); err != nil && ctx.Err() == nil {
		j.keeper.Logger.WarnContext(ctx, "cannot remove a DNS record", "for", j.id, "error", err)
	}
}

// removeRecord removes the TXT record of the last challenge, if there is one, and clears it in the order. It gives
// the TXT record up if its provider is gone, or after maxRemovals failures.
func (j *job) removeRecord(ctx context.Context) error {
	stored := j.record().Order
	if stored.Record == "" {
		return nil
	}
	j.memory.added = ""
	if zone := httproute.Provider(j.settings, stored.Record); zone != nil && j.memory.removals < maxRemovals {
		provider, err := j.provider(zone)
		if err == nil {
			err = provider.Remove(ctx, stored.Record, stored.Value)
		}
		if err != nil {
			j.memory.removals++
			return &attemptError{text: fmt.Sprintf("the TXT record %s could not be removed: %s", stored.Record, detail(err))}
		}
	}
	j.memory.removals = 0
	_, err := j.update(ctx, func(c *object.Certificate) { c.Order.Record, c.Order.Value = "", "" })
	return err
}

// endOrder clears a certificate's order, except for the TXT record that is still to be removed.
func endOrder(c *object.Certificate, directory string) {
	c.Order = object.ACMEOrder{Directory: directory, Record: c.Order.Record, Value: c.Order.Value}
}
