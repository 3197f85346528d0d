package certificates

import (
	"context"
	"crypto/rand"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/mholt/acmez/v3/acme"

	"skep/store/httproute"
	"skep/store/httpspec"
	"skep/store/object"
	"skep/store/pace"
)

// maxListed is the most orders that are read in search of one.
const maxListed = 100

// obtain gets a certificate. It continues the stored order if there is one.
func (j *job) obtain(ctx context.Context) error {
	if _, err := j.update(ctx, j.leaveOtherAuthority); err != nil {
		return err
	}
	if c := j.record(); c.Order.URL == "" {
		j.removeEarlierRecord(ctx)
		if limit := httproute.Limited(j.keeper.Store.Snapshot(), c, time.Now()); limit != nil {
			return &attemptError{text: limit.Cause, until: limit.Until}
		}
		if err := j.rehearse(ctx); err != nil {
			return err
		}
	}
	return j.withAccount(ctx, func(ctx context.Context) error {
		order, err := j.open(ctx)
		if err != nil {
			return err
		}
		return j.complete(ctx, order)
	})
}

// leaveOtherAuthority also forgets what counted towards that one's limits. After a return, it says so itself.
func (j *job) leaveOtherAuthority(c *object.Certificate) {
	if c.Order.Directory != j.settings.Directory {
		endOrder(c, j.settings.Directory)
		c.NotUntil = 0
		c.Failed, c.Issued = nil, nil
	}
}

// open returns the stored order, or places one. A key without a URL is stored before the request,
// and tells a new leader that the authority may have the order.
func (j *job) open(ctx context.Context) (order acme.Order, err error) {
	stored := j.record().Order
	if stored.URL != "" {
		order, err = j.client.GetOrder(ctx, j.account, acme.Order{Location: stored.URL})
		if !j.client.refused(err) {
			return order, err
		}
		// The authority has dropped the order, or the account that it belongs to.
	} else if len(stored.PrivateKey) > 0 {
		order = j.find(ctx)
	}
	if order.Location == "" || err != nil {
		if order, err = j.place(ctx); err != nil {
			return order, err
		}
	}
	_, err = j.update(ctx, func(c *object.Certificate) { c.Order.URL, c.NotUntil = order.Location, 0 })
	return order, err
}

func (j *job) place(ctx context.Context) (acme.Order, error) {
	_, err := j.update(ctx, func(c *object.Certificate) {
		_, c.Order.PrivateKey = newKey()
		c.Order.URL, c.NotUntil = "", time.Now().Add(j.keeper.recheck).UnixNano()
	})
	if err != nil {
		return acme.Order{}, err
	}
	c := j.record()
	request := acme.Order{Identifiers: []acme.Identifier{{Type: "dns", Value: c.Host}}, Replaces: replaces(c)}
	order, err := j.client.NewOrder(ctx, j.account, request)
	if err != nil && request.Replaces != "" && (j.client.refused(err) || is(err, acme.ProblemTypeServerInternal)) {
		request.Replaces = "" // another order has replaced it, or another account got it
		order, err = j.client.NewOrder(ctx, j.account, request)
	}
	if err == nil && order.Location == "" {
		err = errors.New("the new order has no URL")
	}
	if j.client.refused(err) {
		// If this write fails, the next attempt searches for an order in vain.
		_, _ = j.update(ctx, func(c *object.Certificate) { c.Order.PrivateKey = nil })
	}
	return order, err
}

// find returns the account's open order for the host, if the authority lists one. Let's Encrypt has
// no list, but answers a second request for the same name with the first order.
func (j *job) find(ctx context.Context) acme.Order {
	host := j.record().Host
	for _, url := range slices.Backward(j.listOrders(ctx)) {
		o, err := j.client.GetOrder(ctx, j.account, acme.Order{Location: url})
		open := o.Status == acme.StatusPending || o.Status == acme.StatusReady
		if err == nil && open && len(o.Identifiers) == 1 && o.Identifiers[0].Value == host {
			return o
		}
	}
	return acme.Order{}
}

// listOrders returns the URLs of the account's orders, as far as it can read them.
func (j *job) listOrders(ctx context.Context) (urls []string) {
	account, err := j.client.GetAccount(ctx, acme.Account{PrivateKey: j.account.PrivateKey})
	for next := account.Orders; err == nil && next != "" && len(urls) < maxListed; {
		var page struct{ Orders []string }
		_, err = j.client.GetOrder(ctx, j.account, acme.Order{Location: next}) // it reads any URL
		if err != nil || json.Unmarshal(j.client.body, &page) != nil || len(page.Orders) == 0 {
			break
		}
		urls, next = append(urls, page.Orders...), ""
		for _, link := range j.client.header.Values("Link") {
			if url, rel, _ := strings.Cut(link, ">"); strings.Contains(rel, `rel="next"`) {
				next = strings.TrimPrefix(url, "<")
			}
		}
	}
	return urls[max(0, len(urls)-maxListed):]
}

// complete takes an order from whichever state it is in to a stored certificate.
func (j *job) complete(ctx context.Context, order acme.Order) (err error) {
	accepted := false
	backoff := pace.Backoff{First: 100 * time.Millisecond, Max: 5 * time.Second}
	for err == nil {
		switch order.Status {
		case acme.StatusValid:
			return j.lostIfRefused(j.download(ctx, order))
		case acme.StatusReady:
			order, err = j.finalize(ctx, order)
		case acme.StatusPending, acme.StatusProcessing:
			if order.Status == acme.StatusPending && !accepted {
				accepted, err = true, j.accept(ctx, order)
			} else if err = j.pause(ctx, backoff.Next()); err == nil {
				order, err = j.client.GetOrder(ctx, j.account, order)
			}
		default:
			return j.invalid(ctx, order)
		}
	}
	return j.lostIfRefused(err)
}

// lostIfRefused gives an order up if the authority refuses to go on with it.
func (j *job) lostIfRefused(err error) error {
	if !j.client.refused(err) {
		return err
	}
	f := j.explain(err)
	f.spent = true
	return f
}

// pause waits before the authority is asked again, for longer if it has asked for that.
func (j *job) pause(ctx context.Context, d time.Duration) error {
	if pace.Pause(ctx, max(d, time.Until(j.client.retryAfter))) != nil {
		return &attemptError{text: "the CA has not finished the certificate order yet; Skep will check again", until: j.client.retryAfter}
	}
	return nil
}

// byDNS reports whether the job's host is validated by a DNS record. The rehearsal has left a token if not.
func (j *job) byDNS() bool {
	c := j.record()
	return httpspec.Wildcard(c.Host) || httproute.ByDNS(j.settings, c.Host) && c.Order.Token == ""
}

// accept has the proxies or DNS answer the order's challenge, and then asks the authority to fetch it.
func (j *job) accept(ctx context.Context, order acme.Order) error {
	kind := acme.ChallengeTypeHTTP01
	if j.byDNS() {
		kind = acme.ChallengeTypeDNS01
	}
	for _, url := range order.Authorizations {
		authz, err := j.client.GetAuthorization(ctx, j.account, url)
		if err != nil {
			return err
		}
		if authz.Status != acme.StatusPending {
			continue
		}
		i := slices.IndexFunc(authz.Challenges, func(c acme.Challenge) bool { return c.Type == kind })
		if i < 0 || !validToken(authz.Challenges[i].Token) {
			return &attemptError{spent: true, text: "the CA offers no usable challenge " + strings.ToUpper(kind) +
				" for the name: set the label skep.http.tls to internal or secret:NAME"}
		}
		challenge := authz.Challenges[i]
		if challenge.Status != acme.StatusPending {
			continue // an earlier leader has asked
		}
		if j.byDNS() {
			err = j.presentRecord(ctx, challenge.DNS01KeyAuthorization())
		} else {
			err = j.present(ctx, challenge.Token, challenge.KeyAuthorization)
		}
		if err != nil {
			return err
		}
		if _, err = j.client.InitiateChallenge(ctx, j.account, challenge); err != nil {
			return err
		}
	}
	return nil
}

func (j *job) finalize(ctx context.Context, order acme.Order) (acme.Order, error) {
	c := j.record()
	key, err := parseKey(c.Order.PrivateKey)
	if err != nil {
		return order, &attemptError{spent: true, text: "the key of the stored order is damaged; a new certificate order will be placed"}
	}
	csr, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{DNSNames: []string{c.Host}}, key)
	if err != nil {
		return order, fmt.Errorf("make the certificate request: %w", err)
	}
	order, err = j.client.FinalizeOrder(ctx, j.account, order, csr)
	if order.Status == acme.StatusInvalid {
		return order, nil // complete finds out why
	}
	return order, err
}

// invalid explains an order that has failed.
func (j *job) invalid(ctx context.Context, order acme.Order) error {
	cause := "the certificate order has expired"
	if order.Error != nil {
		cause = detail(*order.Error)
	}
	for _, url := range order.Authorizations {
		authz, _ := j.client.GetAuthorization(ctx, j.account, url) // without it the cause is less exact
		for _, c := range authz.Challenges {
			if c.Error != nil {
				cause = detail(*c.Error)
			}
		}
	}
	advice := "check that its DNS records point to the swarm, and that the CA can reach port 80"
	if j.byDNS() {
		advice = "check that the domain's public NS records point to the DNS provider where Skep sets the challenge record"
	} else if len(j.silent) > 0 {
		advice = fmt.Sprintf("nothing responds on port 80 of %s: start that machine, or remove its DNS record", strings.Join(j.silent, ", "))
	}
	return &attemptError{spent: true, text: fmt.Sprintf("the CA could not validate %s: %s; %s", j.record().Host, cause, advice)}
}
