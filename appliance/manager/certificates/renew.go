package certificates

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"time"

	"github.com/mholt/acmez/v3/acme"

	"skep/store/httproute"
	"skep/store/object"
)

const (
	// maxChain is the most bytes of a chain, which has to fit into one message to the nodes.
	maxChain = 32 << 10
	// askEvery is how often renewal information is read unless the authority says otherwise.
	askEvery = 6 * time.Hour
)

// download stores the certificate of a valid order, which ends the order.
func (j *job) download(ctx context.Context, order acme.Order) error {
	chains, err := j.client.GetCertificateChain(ctx, j.account, order.Certificate)
	if err != nil {
		return err
	}
	was, chain, now := j.record(), chains[0], time.Now()
	leaf, err := usable(chain.ChainPEM, was.Order.PrivateKey, was.Host)
	if err != nil {
		return &attemptError{spent: true, text: "the CA sent an unusable certificate: " + detail(err)}
	}
	_, err = j.update(ctx, func(c *object.Certificate) {
		install(c, leaf, chain.ChainPEM, c.Order.PrivateKey)
		c.Directory = j.settings.Directory
		endOrder(c, c.Directory)
		c.Issued = append(httproute.RecentOrders(c.Issued, week, now), now.UnixNano())
		c.Issued = c.Issued[max(0, len(c.Issued)-2*httproute.IssuedPerWeek):]
		c.Failed = httproute.RecentOrders(c.Failed, httproute.OrderWindow, now)
		if chain.RenewalInfo != nil {
			advise(c, chain.RenewalInfo, now)
		}
		if c.RenewAt <= now.UnixNano() { // a clock is wrong
			c.NotUntil = now.Add(time.Minute).UnixNano()
		}
	})
	if err == nil {
		j.keeper.Logger.InfoContext(ctx, "got a certificate", "host", was.Host, "expires", leaf.NotAfter)
	}
	return err
}

// usable returns the first certificate of a chain, if the proxies can serve a host with it.
func usable(chain, key []byte, host string) (*x509.Certificate, error) {
	if len(chain) > maxChain {
		return nil, fmt.Errorf("the certificate chain is larger than %d KiB", maxChain>>10)
	}
	pair, err := tls.X509KeyPair(chain, key)
	if err != nil {
		return nil, err
	}
	return pair.Leaf, pair.Leaf.VerifyHostname(host)
}

// install puts a new certificate into a record, to be renewed after two thirds of its life.
func install(c *object.Certificate, leaf *x509.Certificate, chain, key []byte) {
	c.Chain, c.PrivateKey = chain, key
	c.NotBefore, c.NotAfter = leaf.NotBefore.UnixNano(), leaf.NotAfter.UnixNano()
	c.RenewAt = c.NotAfter - (c.NotAfter-c.NotBefore)/3
	c.AskAt, c.NotUntil = 0, 0
	c.Error, c.Failing = "", 0
	c.Asked = 0
}

// advise follows the authority's renewal information (ARI). A time of renewal that is within the
// suggested window stays. None is so late that the certificate would be reported as expiring.
func advise(c *object.Certificate, info *acme.RenewalInfo, now time.Time) {
	wait := askEvery
	if info.RetryAfter != nil {
		wait = min(max(info.RetryAfter.Sub(now), time.Minute), day)
	}
	c.AskAt = now.Add(wait).UnixNano()
	window, renew := info.SuggestedWindow, at(c.RenewAt)
	if !info.HasWindow() || (!renew.Before(window.Start) && !renew.After(window.End)) {
		return
	}
	switch latest := at(c.NotAfter - (c.NotAfter-c.NotBefore)/5); {
	case info.SelectedTime.After(latest):
		c.RenewAt = latest.UnixNano()
	case info.SelectedTime.Before(now):
		c.RenewAt = now.UnixNano()
	default:
		c.RenewAt = info.SelectedTime.UnixNano()
	}
}

// askRenewal reads the renewal information again. An authority moves the window before it revokes.
func (j *job) askRenewal(ctx context.Context) error {
	leaf, err := parseCertificate(j.record().Chain)
	if err != nil {
		return err
	}
	info, infoErr := j.client.GetRenewalInfo(ctx, leaf)
	_, err = j.update(ctx, func(c *object.Certificate) { advise(c, &info, time.Now()) })
	return errors.Join(infoErr, err)
}

// replaces returns the name of c's certificate for an order that renews it, or "" if the authority
// has no renewal information for it.
func replaces(c *object.Certificate) string {
	leaf, err := parseCertificate(c.Chain)
	if err != nil || c.AskAt == 0 || c.Directory != c.Order.Directory {
		return ""
	}
	id, _ := acme.ARIUniqueIdentifier(leaf) // "" after an error
	return id
}
