package certificates

import (
	"bytes"
	"strings"

	"skep/store"
	"skep/store/httproute"
	"skep/store/httpspec"
	"skep/store/object"
)

// An ACME authority limits the number of orders. So if the swarm has a certificate for *.example.com, a host such as
// www.example.com shares it, and places no order of its own. Each host keeps its own record in the store, into which
// the leader copies the wildcard's certificate.

// wildcardFor returns the record of the wildcard whose certificate a host shares, or nil if the host orders
// its own. A host orders its own if no route has the wildcard, if a user has asked for a renewal, if its own
// order has begun, or if the wildcard has an error and less than a fifth of its lifetime left.
func (p *plan) wildcardFor(snap *store.Snapshot, needs []httproute.Need, c *object.Certificate) *object.Certificate {
	_, parent, _ := strings.Cut(c.Host, ".")
	id := string(httpspec.Auto) + "/*." + parent
	isWildcardItself := id == c.ID
	ordersOwn := c.Asked != 0 || c.Order.URL != ""
	if isWildcardItself || !needed(needs, id) || ordersOwn {
		return nil
	}
	w, ok := snap.Certificates.Get(id)
	// One failed renewal must not cause an order for each host. They wait until the certificate is about to expire.
	if !ok || w.Error != "" && p.due(at(w.NotAfter-(w.NotAfter-w.NotBefore)/5)) {
		return nil
	}
	return w
}

// follow copies a wildcard's certificate into c, the record of a host. Proxies of any version then serve it, and the
// host renews it by itself once the wildcard's route is gone. directory is the URL of the ACME authority in use.
func (p *plan) follow(c, wildcard *object.Certificate, directory string) {
	isUsable := len(wildcard.Chain) > 0 && wildcard.Directory == directory && wildcard.NotAfter > p.now.UnixNano()
	if !isUsable {
		return
	}
	upToDate := bytes.Equal(c.Chain, wildcard.Chain) && c.RenewAt == wildcard.RenewAt && c.Error == ""
	if upToDate {
		return
	}
	// A host keeps a newer certificate of its own until that is due for renewal.
	hasNewer := c.Directory == directory && c.NotBefore > wildcard.NotBefore && c.Error == ""
	if hasNewer && !p.due(at(c.RenewAt)) {
		return
	}
	c = object.Copy(c)
	c.Directory = directory
	c.Chain, c.PrivateKey = wildcard.Chain, wildcard.PrivateKey
	c.NotBefore, c.NotAfter = wildcard.NotBefore, wildcard.NotAfter
	c.RenewAt, c.AskAt = wildcard.RenewAt, wildcard.AskAt
	c.Error, c.Failing = "", 0
	endOrder(c, directory)
	p.share = append(p.share, c)
}
