package certificates

import (
	"bytes"
	"encoding/base64"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/netip"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/miekg/dns"

	"skep/appliance/manager/certificates/pebbletest"
	"skep/pki/dns01"
	"skep/store"
	"skep/store/object"
)

func TestRun_FollowsARedirectAsTheAuthorityDoes(t *testing.T) {
	r := newRig(t, 0)
	front := newAddress()
	var location atomic.Pointer[string]
	location.Store(new("https://" + shop + "PATH"))
	serve(t, front, func(w http.ResponseWriter, req *http.Request) {
		http.Redirect(w, req, strings.Replace(*location.Load(), "PATH", req.URL.Path, 1), http.StatusMovedPermanently)
	})
	r.pebble.SetAddresses(t, shop, front)
	route(t, r.Local, shop, "auto")
	r.lead(r.Local)
	r.fails(shop, "redirects the challenge to https://"+shop+", where the request fails")

	l, err := net.Listen("tcp", netip.AddrPortFrom(front, 443).String())
	if err != nil {
		t.Fatal(err)
	}
	toProxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: r.proxy.String()})
	secure := &httptest.Server{Listener: l, Config: &http.Server{Handler: toProxy}}
	for to, want := range map[string]string{
		"http://" + shop + "PATH":        "in a loop",
		"https://" + shop + ":8443PATH":  "only to host names, on ports 80 and 443",
		"https://" + shop + "/login?a=b": "to another path at https://" + shop + ";",
	} {
		if location.Store(&to); secure.URL == "" {
			secure.StartTLS()
			t.Cleanup(secure.Close)
		}
		r.fails(shop, want)
	}
	r.wantOrders(0)
	location.Store(new("https://" + shop + "PATH"))
	verify(t, r.issued(1), shop, r.pebble.Root(t))
}

func TestRun_AnswersARequestForARenewal(t *testing.T) {
	r := newRig(t, 0)
	route(t, r.Local, shop, "auto")
	r.lead(r.Local)
	first := r.issued(1)
	answered := func(c *object.Certificate) bool { return c.Asked == 0 }
	r.edit(func(c *object.Certificate) { c.Asked = 1 })
	if c := r.await(first.ID, "the outcome", answered); bytes.Equal(c.Chain, first.Chain) || c.Error != "" {
		t.Errorf("it was not renewed: %q", c.Error)
	}
	r.pebble.SetAddresses(t, shop)
	r.edit(func(c *object.Certificate) { c.Asked, c.RenewAt = 2, 1 })
	if c := r.await(first.ID, "the outcome", answered); !strings.Contains(c.Error, "DNS has no address") {
		t.Errorf("got the error %q", c.Error)
	}
	r.wantOrders(2)
}

func TestRun_BindsTheAccount(t *testing.T) {
	mac := bytes.Repeat([]byte{0xfb}, 32)
	r := newRigWith(t, pebbletest.Config{Address: newAddress(), Keys: map[string]string{"kid": base64.RawURLEncoding.EncodeToString(mac)}})
	route(t, r.Local, shop, "auto")
	r.lead(r.Local)
	r.fails(shop, "--eab-kid")
	r.set(func(p *object.Proxy) { p.External = &object.ExternalAccount{KeyID: "kid", MAC: mac} })
	verify(t, r.issued(1), shop, r.pebble.Root(t))
}

// newDNSRig returns a rig whose authority asks Knot, which has the zone example.com.
func newDNSRig(t *testing.T, records string) *rig {
	t.Helper()
	knot := netip.AddrPortFrom(newAddress(), 53)
	r := newRigWith(t, pebbletest.Config{Address: knot.Addr(), DNSPort: 5353, Resolver: knot})
	r.pebble.StartKnot(t, knot.Port(), "example.com", records)
	r.useKey(pebbletest.KnotKey)
	return r
}

func (r *rig) useKey(key string) {
	r.set(func(p *object.Proxy) {
		p.DNS = []object.DNSProvider{{
			Zone: "example.com", Kind: dns01.RFC2136,
			Options: map[string]string{dns01.OptionServer: r.dns.Servers[0]}, Credentials: map[string]string{dns01.CredentialFile: key},
		}}
	})
}

// values counts those of a TXT record.
func (r *rig) values(name string) (n int) {
	r.t.Helper()
	reply, err := dns.Exchange(new(dns.Msg).SetQuestion(name+".", dns.TypeTXT), r.dns.Servers[0])
	if err != nil {
		r.t.Fatal(err)
	}
	for _, rr := range reply.Answer {
		if rr.Header().Rrtype == dns.TypeTXT {
			n++
		}
	}
	return n
}

func tidied(c *object.Certificate) bool { return len(c.Chain) > 0 && c.Order.Record == "" }

func TestRun_ValidatesByDNS(t *testing.T) {
	r := newDNSRig(t, "_acme-challenge TXT theirs\n*.apps CNAME balancer.example.net.\n"+
		"_acme-challenge.shop.eu CNAME shop.acme\n_acme-challenge.away.eu CNAME away.example.net.")
	const shop, away = "shop.eu.example.com", "away.eu.example.com" // which no wildcard covers
	hosts := []string{"example.com", "*.example.com", "*.apps.example.com", shop}
	for _, host := range append(hosts, away) {
		route(t, r.Local, host, "auto")
	}
	r.useKey("acme:d3Jvbmc=")
	r.lead(r.Local)
	if c := r.fails(shop, "a different secret for this key"); strings.Contains(c.Error, "d3Jvbmc") {
		t.Errorf("the error has the secret: %s", c.Error)
	}
	r.useKey(pebbletest.KnotKey)
	for _, host := range hosts {
		verify(t, r.await("auto/"+host, "a certificate for "+host, tidied), strings.Replace(host, "*", "any", 1), r.pebble.Root(t))
	}
	r.fails(away, "no DNS response for away.example.net") // Knot is no resolver
	if shared, aliased := r.values("_acme-challenge.example.com"), r.values("shop.acme.example.com"); shared != 1 || aliased != 0 {
		t.Errorf("the records are left with %d and %d values", shared, aliased)
	}
	r.wantOrders(len(hosts))
}

func TestRun_NewLeaderEndsAValidationByDNS(t *testing.T) {
	r := newDNSRig(t, "")
	route(t, r.Local, shop, "auto")
	// Each leader fails after a few writes, when it has done a step that it cannot store.
	for term := range int32(30) {
		dying := &failing{Proposer: r.Local}
		dying.left.Store(term%3 + 1)
		stop := r.lead(dying)
		var done bool
		r.until("the leader's last write", func() bool {
			c, ok := r.Snapshot().Certificates.Get("auto/" + shop)
			done = ok && tidied(c)
			return done || dying.left.Load() < 0
		})
		if stop(); done {
			break
		}
	}
	verify(t, r.issued(1), shop, r.pebble.Root(t))
	if n := r.values("_acme-challenge." + shop); n != 0 {
		t.Errorf("%d values are left", n)
	}
	r.wantOrders(1)
}

func TestRun_NamedHostsShareTheWildcardThatCameByDNS(t *testing.T) {
	r := newDNSRig(t, "")
	route(t, r.Local, shop, "auto")
	route(t, r.Local, "*.example.com", "auto")
	r.lead(r.Local)
	first := r.await("auto/"+shop, "a certificate", tidied)
	verify(t, first, shop, r.pebble.Root(t))
	r.wantOrders(1)

	r.change(func(s *store.Snapshot) object.Object {
		wildcard, _ := s.Certificates.Get("auto/*.example.com")
		wildcard = object.Copy(wildcard)
		wildcard.Asked = 1
		return wildcard
	})
	second := r.await("auto/"+shop, "the renewed one", func(c *object.Certificate) bool { return !bytes.Equal(c.Chain, first.Chain) })
	r.wantOrders(2)

	r.Write(t, func(tx *store.Tx) {
		svc, _ := tx.Base().Services.Find("any-example-com")
		spec := object.Copy(svc.Spec)
		spec.Labels = nil
		store.UpdateService(tx, svc, spec, nil)
	})
	r.edit(func(c *object.Certificate) { c.RenewAt = 1 })
	own := r.await("auto/"+shop, "its own", func(c *object.Certificate) bool { return !bytes.Equal(c.Chain, second.Chain) })
	verify(t, own, shop, r.pebble.Root(t))
	r.wantOrders(3)
}

func TestRun_ANameOfADelegatedZoneIsNotValidatedByDNS(t *testing.T) {
	const host = "wiki.team.example.com"
	at := newAddress()
	r := newDNSRig(t, "wiki A "+at.String())
	serve(t, at, r.answer)
	r.pebble.SetAddresses(t, host, at)
	route(t, r.Local, host, "auto")
	r.lead(r.Local)
	verify(t, r.await("auto/"+host, "a certificate", tidied), host, r.pebble.Root(t))
	r.wantOrders(1)
}
