package certificates

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/manager/loop"
	"skep/store/httproute"
	"skep/store/httpspec"
	"skep/store/object"
	"skep/store/pace"
)

const (
	checkTimeout = 5 * time.Second
	maxAddresses = 32
)

// rehearse finds the way in which the host can be validated, before anything is spent at the authority.
func (j *job) rehearse(ctx context.Context) error {
	host := j.record().Host
	isWildcard, hasProvider := httpspec.Wildcard(host), httproute.ByDNS(j.settings, host)
	switch {
	case isWildcard && !hasProvider:
		return &attemptError{local: true, text: "a wildcard certificate needs a DNS provider for its zone: add one with 'skep http dns add'"}
	case !hasProvider:
		return j.rehearseRequest(ctx)
	}
	name, zone, err := j.locate(ctx)
	// A name may have had its certificate by a request before the provider came, and has to get the next one too.
	// If that fails, a provider is still tried: a command may be able to write to a zone below its own.
	isOutOfReach := err != nil || j.keeper.dns.Delegated(ctx, name, zone.Zone)
	if isOutOfReach && !isWildcard && j.rehearseRequest(ctx) == nil {
		return nil
	}
	if err == nil && j.record().Order.Token != "" {
		_, err = j.update(ctx, func(c *object.Certificate) { c.Order.Token, c.Order.Answer = "", "" })
	}
	return err
}

// rehearseRequest presents a challenge of our own. Its token stays the same from one attempt to the next, so that
// a repetition writes nothing.
func (j *job) rehearseRequest(ctx context.Context) error {
	if stored := j.record().Order; stored.Token != "" {
		return j.present(ctx, stored.Token, stored.Answer)
	}
	return j.present(ctx, rand.Text(), rand.Text())
}

// present sends a challenge to the proxies, and returns when the authority could fetch it.
func (j *job) present(ctx context.Context, token, answer string) error {
	if j.record().Order.Token != token {
		version, err := j.update(ctx, func(c *object.Certificate) { c.Order.Token, c.Order.Answer = token, answer })
		if err != nil {
			return err
		}
		j.memory.token, j.memory.version = token, version
	}
	version := uint64(1) // an earlier leader's challenge is in every view of this term
	if j.memory.token == token {
		version = j.memory.version
	}
	if !j.anyProxy() {
		return &attemptError{local: true, text: "no node that is up runs the proxy: check the constraints set with 'skep http enable'"}
	}
	behind, err := j.awaitProxies(ctx, version)
	if err != nil || j.settings.NoSelfCheck || j.checked && len(behind) == 0 {
		return err
	}
	err = j.selfCheck(ctx, token, answer)
	if failed, ok := errors.AsType[*attemptError](err); ok && len(behind) > 0 {
		failed.text += fmt.Sprintf("; or, if that is the address of %s, whose proxy has not received the challenge, start or unlock that node", j.names(behind))
	}
	return err
}

// awaitProxies waits until all proxies follow a version of the store, for the authority may ask any of
// them. It returns those that don't in time: a node that stays stopped or locked must not let the
// certificates of all names expire.
func (j *job) awaitProxies(ctx context.Context, version uint64) (behind []string, err error) {
	deadline := time.Now().Add(j.keeper.patience)
	backoff := pace.Backoff{First: 5 * time.Millisecond, Max: 250 * time.Millisecond}
	for {
		nodes, ok := j.keeper.Unconfirmed(version)
		late := time.Now().After(deadline)
		if ok && (len(nodes) == 0 || late) {
			return nodes, nil
		}
		if late || loop.Wait(ctx, nil, time.Now().Add(backoff.Next())) != nil {
			return nil, &attemptError{local: true, text: "the leader could not send the challenge to the proxies"}
		}
	}
}

// anyProxy counts nodes whose state is unknown, as that of all is after a change of leader.
func (j *job) anyProxy() bool {
	snap := j.keeper.Store.Snapshot()
	for n := range snap.Nodes.All() {
		if n.Status.State != swarm.NodeStateDown && httproute.Runs(snap, n) {
			return true
		}
	}
	return false
}

func (j *job) names(nodes []string) string {
	var names []string
	for _, id := range nodes[:min(len(nodes), 5)] {
		if n, ok := j.keeper.Store.Snapshot().Nodes.Get(id); ok && n.Description.Hostname != "" {
			id = n.Description.Hostname
		}
		names = append(names, id)
	}
	return strings.Join(names, ", ")
}

// validToken reports whether a token is base64url, as it must be to be part of a path.
func validToken(token string) bool {
	const alphabet = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_"
	return token != "" && len(token) <= 256 && strings.Trim(token, alphabet) == ""
}

// selfCheck fetches the challenge from each address of the name.
func (j *job) selfCheck(ctx context.Context, token, answer string) error {
	host := j.record().Host
	addrs, err := j.lookUp(ctx, host)
	if err != nil {
		return err
	}
	replies := make([]reply, len(addrs))
	causes := make([]string, len(addrs))
	var requests sync.WaitGroup
	for i, addr := range addrs {
		requests.Go(func() { replies[i], causes[i] = fetch(ctx, j.keeper.resolver, addr, host, token, answer) })
	}
	requests.Wait()
	by := map[reply][]string{}
	why := map[reply]string{}
	for i, r := range replies {
		why[r] = causes[i]
		by[r] = append(by[r], addrs[i].String())
	}
	if text := judge(host, by, why); text != "" {
		return &attemptError{local: true, text: text}
	}
	j.checked, j.silent = true, by[silent]
	return nil
}

func (j *job) lookUp(ctx context.Context, host string) ([]netip.Addr, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*checkTimeout)
	defer cancel()
	addrs, err := j.keeper.resolver.LookupNetIP(ctx, "ip", host+".")
	if dns, ok := errors.AsType[*net.DNSError](err); ok && !dns.Temporary() {
		return nil, &attemptError{local: true, text: fmt.Sprintf("DNS has no address for %s: add an A or AAAA record that points to the swarm", host)}
	}
	if err != nil {
		return nil, &attemptError{local: true, text: fmt.Sprintf("the DNS lookup of %s failed: check the domain's name servers, and those of the managers", host)}
	}
	for i := range addrs {
		addrs[i] = addrs[i].Unmap()
	}
	slices.SortFunc(addrs, netip.Addr.Compare)
	return addrs[:min(len(addrs), maxAddresses)], nil
}

// judge returns why the authority should not be asked, or "".
//
// A machine that is down among others is no such reason. The authority picks an address and may
// fail, but the limits allow for that, and waiting for the machine could let the certificate expire.
func judge(host string, by map[reply][]string, why map[reply]string) string {
	const passOn = "forward requests for " + httpspec.ChallengePath + " to the swarm"
	switch {
	case len(by[wrong]) > 0:
		return fmt.Sprintf("%s resolves to %s, which is not this swarm's proxy (%s): correct the DNS record, or, if that is your load balancer or CDN, make it %s",
			host, strings.Join(by[wrong], ", "), why[wrong], passOn)
	case len(by[astray]) > 0:
		return fmt.Sprintf("%s resolves to %s, which redirects the challenge %s; if that is your load balancer or CDN, make it %s; otherwise correct the DNS record",
			host, strings.Join(by[astray], ", "), why[astray], passOn)
	case len(by[right]) == 0 && len(by[silent]) > 0:
		return fmt.Sprintf("%s resolves to %s, where nothing responds on port 80: correct the DNS record or open the port; "+
			"if only the managers can't reach that address, run 'skep http enable --self-check=false'", host, strings.Join(by[silent], ", "))
	}
	return ""
}
