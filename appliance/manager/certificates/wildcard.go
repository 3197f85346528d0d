package certificates

import (
	"bytes"
	"strings"

	"skep/store"
	"skep/store/httproute"
	"skep/store/httpspec"
	"skep/store/object"
)

// wildcardFor returns the record of the wildcard whose certificate a host shares, or nil if the host orders
// its own. A host orders its own if no route has the wildcard, if a user has asked for a renewal, if its own
// order has begun, or if the wildcard has an error and less than a fifth of its lifetime left.
func (p *plan) wildcardFor(snap *store.Snapshot, needs []httproute.Need, c *object.Certificate) *object.Certificate {
	_, parent, _ := strings.Cut(c.Host, ".")
	id := string(httpspec.Auto) + "/*." + parent
	if id == c.ID || !needed(needs, id) || c.Asked != 0 || c.Order.URL != "" {
		return nil
	}
	w, ok := snap.Certificates.Get(id)
	// One failed renewal must not cause an order for each host. They wait until the certificate is about to expire.
	if !ok || w.Error != "" && p.due(at(w.NotAfter-(w.NotAfter-w.NotBefore)/5)) {
		return nil
	}
	return w
}

// follow copies a wildcard's certificate into the record of a host. Proxies of any version then serve it, and the
// host renews it by itself once the wildcard's route is gone.
func (p *plan) follow(c, wildcard *object.Certificate, directory string) {
	isUsable := len(wildcard.Chain) > 0 && wildcard.Directory == directory && wildcard.NotAfter > p.now.UnixNano()
	if !isUsable {
		return
	}
	if upToDate := bytes.Equal(c.Chain, wildcard.Chain) && c.RenewAt == wildcard.RenewAt && c.Error == ""; upToDate {
		return
	}
	if keepsOwn := c.Directory == directory && c.NotBefore > wildcard.NotBefore && c.Error == "" && !p.due(at(c.RenewAt)); keepsOwn {
		return
	}
	c = object.Copy(c)
	c.Chain, c.PrivateKey, c.Directory = wildcard.Chain, wildcard.PrivateKey, directory
	c.NotBefore, c.NotAfter, c.RenewAt, c.AskAt = wildcard.NotBefore, wildcard.NotAfter, wildcard.RenewAt, wildcard.AskAt
	c.Error, c.Failing = "", 0
	endOrder(c, directory)
	p.share = append(p.share, c)
}
