package certificates

import (
	"bytes"
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/manager/certificates/pebbletest"
	"skep/store"
	"skep/store/httproute"
	"skep/store/needs"
	"skep/store/object"
)

func TestRun_OrdersOnceAndBadNamesHarmNoOther(t *testing.T) {
	r := newRig(t, 0)
	for i := range 2 * parallel {
		route(t, r.Local, fmt.Sprintf("a%d.example.com", i), "auto")
	}
	r.pebble.SetAddresses(t, "blocked.example", r.proxy)
	route(t, r.Local, "blocked.example", "auto")
	route(t, r.Local, shop, "auto")
	r.lead(r.Local)
	c := r.issued(1)
	verify(t, c, shop, r.pebble.Root(t))
	if want := c.NotAfter - (c.NotAfter-c.NotBefore)/3; c.RenewAt != want || c.AskAt == 0 {
		t.Errorf("it is renewed at %v and asked about at %v", at(c.RenewAt), at(c.AskAt))
	}
	r.fails("blocked.example", "set the label skep.http.tls to internal")
	r.wantOrders(1)
}

// The leader ends when the authority has done a step, before the store knows of that.
func TestRun_NewLeaderContinuesTheOrder(t *testing.T) {
	needs.Slow(t)
	for writes := range int32(9) {
		t.Run(fmt.Sprint(writes), func(t *testing.T) {
			r := newRig(t, 0)
			route(t, r.Local, shop, "auto")
			dying := &failing{Proposer: r.Local}
			dying.left.Store(writes)
			stop := r.lead(dying)
			r.until("the leader's last write", func() bool { return dying.left.Load() < 0 })
			stop()
			r.lead(r.Local)
			verify(t, r.issued(1), shop, r.pebble.Root(t))
			r.wantOrders(1)
			if strings.Contains(r.pebble.Log(), "2 accounts") {
				t.Error("there are two accounts")
			}
		})
	}
}

func TestRun_OutlastsAFullDisk(t *testing.T) {
	r := newRig(t, 0)
	route(t, r.Local, shop, "auto")
	full := &failing{Proposer: r.Local}
	r.lead(full)
	r.until("a certificate", func() bool {
		if full.left.Load() < -1 {
			full.left.Store(1) // each write is refused twice
		}
		c, ok := r.Snapshot().Certificates.Get("auto/" + shop)
		if ok && len(c.Order.PrivateKey) > 0 {
			full.left.Store(100)
		}
		return ok && len(c.Chain) > 0
	})
	r.wantOrders(1)
}

func TestRun_RenewsInTime(t *testing.T) {
	r := newRig(t, 4*time.Second)
	route(t, r.Local, shop, "auto")
	r.lead(r.Local)
	first := r.issued(1)
	if first.RenewAt <= first.NotBefore || first.RenewAt >= first.NotAfter {
		t.Errorf("it is renewed at %v, and expires at %v", at(first.RenewAt), at(first.NotAfter))
	}
	if first.NotUntil != 0 { // on a busy machine it was due when it came
		r.edit(func(c *object.Certificate) { c.NotUntil = 0 })
	}
	second := r.issued(2)
	if bytes.Equal(first.PrivateKey, second.PrivateKey) || second.Issued[1] < first.RenewAt || r.pebble.Replacements() == 0 {
		t.Errorf("renewed at %v, with %d orders that replace a certificate", at(second.Issued[1]), r.pebble.Replacements())
	}
}

func TestRun_RenewsEarlyIfTheAuthorityAsks(t *testing.T) {
	r := newRig(t, 0)
	route(t, r.Local, shop, "auto")
	r.lead(r.Local)
	r.pebble.SuggestRenewal(t, r.issued(1).Chain, time.Now().Add(-2*time.Hour), time.Now().Add(-time.Hour))
	r.edit(func(c *object.Certificate) { c.AskAt = 1 })
	verify(t, r.issued(2), shop, r.pebble.Root(t))
	r.wantOrders(2)
}

func TestRun_SpendsNothingUntilTheNameLeadsToTheProxies(t *testing.T) {
	r := newRig(t, 0)
	other, dead := newAddress(), newAddress()
	serve(t, other, http.NotFound)
	r.unconfirmed.Store(true)
	r.pebble.SetAddresses(t, shop)
	route(t, r.Local, shop, "auto")
	r.lead(r.Local)
	r.fails(shop, "DNS has no address for "+shop)
	r.pebble.SetAddresses(t, shop, dead)
	r.fails(shop, "resolves to "+dead.String()+", where nothing responds")

	index, asked := r.Snapshot().Index, r.asked.Load()
	r.until("more attempts", func() bool { return r.asked.Load() > asked+2 })
	if r.Snapshot().Index != index {
		t.Error("the same failure was written again")
	}
	r.pebble.SetAddresses(t, shop, r.proxy, other)
	r.fails(shop, "resolves to "+other.String()+", which is not this swarm's proxy")
	r.fails(shop, "if that is the address of web1, whose proxy has not received the challenge")
	r.wantOrders(0)
	r.pebble.SetAddresses(t, shop, r.proxy, dead)
	verify(t, r.issued(1), shop, r.pebble.Root(t))
	r.wantOrders(1)
}

func TestRun_NamesTheDeadMachineThatTheAuthorityAsked(t *testing.T) {
	r := newRig(t, 0)
	dead := newAddress()
	r.pebble.SetAddresses(t, shop, dead, r.proxy)
	route(t, r.Local, shop, "auto")
	r.lead(r.Local)
	r.fails(shop, "nothing responds on port 80 of "+dead.String())
}

func TestRun_WaitsForAProxyButNotForItsNodeToBeReady(t *testing.T) {
	r := newRig(t, 0)
	setState := func(state swarm.NodeState) {
		r.change(func(s *store.Snapshot) object.Object {
			n, _ := s.Nodes.Get("n1")
			n = n.Clone().(*object.Node)
			n.Status.State = state
			return n
		})
	}
	setState(swarm.NodeStateDown)
	route(t, r.Local, shop, "auto")
	r.lead(r.Local)
	r.fails(shop, "no node that is up runs the proxy")
	setState(swarm.NodeStateUnknown)
	r.issued(1)
}

func TestFetch_CannotTellWithoutARoute(t *testing.T) {
	if got, _ := fetch(t.Context(), nil, netip.MustParseAddr("2001:db8::1"), shop, "token", "answer"); got != noRoute {
		t.Errorf("got the reply %d", got)
	}
}

func TestRun_FailsWithinTheLimitsUnderChangingLeaders(t *testing.T) {
	r := newRig(t, 0)
	r.set(func(p *object.Proxy) { p.NoSelfCheck = true })
	r.pebble.SetAddresses(t, shop, newAddress())
	route(t, r.Local, shop, "auto")
	for n := 1; n <= httproute.FailuresPerHour; n++ {
		stop := r.lead(r.Local)
		c := r.await("auto/"+shop, "a failure", func(c *object.Certificate) bool { return len(c.Failed) == n })
		stop()
		if wait := time.Duration(c.NotUntil - c.Failed[n-1]); wait != time.Minute<<n || !strings.Contains(c.Error, "could not validate") {
			t.Errorf("failure %d: waits for %v after %q", n, wait, c.Error)
		}
		r.edit(func(c *object.Certificate) { c.NotUntil = 0 })
	}
	r.lead(r.Local)
	r.await("auto/"+shop, "the limit", func(c *object.Certificate) bool { return c.NotUntil == c.Failed[0]+int64(time.Hour) })
	r.wantOrders(httproute.FailuresPerHour)
}

func TestRun_FollowsTheSettings(t *testing.T) {
	r := newRig(t, 0)
	route(t, r.Local, shop, "auto")
	r.lead(r.Local)
	first, account := r.issued(1), r.settings().Account

	r.set(func(p *object.Proxy) { p.Email = "new@example.com" })
	r.until("the new address", func() bool { return r.settings().Account.Email == "new@example.com" })
	if r.settings().Account.URL != account.URL {
		t.Error("a new address made a new account")
	}

	second := r.startPebble()
	r.set(func(p *object.Proxy) { p.Directory = second.Directory })
	if c := r.fails(shop, "specify the root certificate"); !bytes.Equal(c.Chain, first.Chain) {
		t.Error("the old certificate is not served meanwhile")
	}
	r.set(func(p *object.Proxy) { p.Directory = r.pebble.Directory })
	r.await("auto/"+shop, "the error to go", func(c *object.Certificate) bool { return c.Error == "" })
	r.set(func(p *object.Proxy) { p.Directory, p.Roots = second.Directory, second.ServerRoot })
	verify(t, r.issuedBy(second), shop, second.Root(t))
	r.wantOrders(1)
}

func (r *rig) issuedBy(p *pebbletest.Pebble) *object.Certificate {
	r.t.Helper()
	return r.await("auto/"+shop, "the other's certificate", func(c *object.Certificate) bool { return c.Directory == p.Directory })
}

// People try things out with a staging authority until its limits are reached, and then go to the real one.
func TestRun_LeavesTheLimitsWithTheirAuthority(t *testing.T) {
	r := newRig(t, 0)
	route(t, r.Local, shop, "auto")
	r.lead(r.Local)
	r.issued(1)
	many := slices.Repeat([]int64{time.Now().UnixNano()}, 300)
	r.edit(func(c *object.Certificate) {
		c.Issued, c.Failed = many[:httproute.IssuedPerWeek], many[:httproute.FailuresPerHour]
	})
	r.Write(t, func(tx *store.Tx) {
		tx.Create(&object.Certificate{ID: "auto/other.example.com", Issued: many, Order: object.ACMEOrder{Directory: r.pebble.Directory}})
	})
	second := r.startPebble()
	r.set(func(p *object.Proxy) { p.Directory, p.Roots = second.Directory, second.ServerRoot })
	ended := func(c *object.Certificate) bool {
		return c.Directory == second.Directory || c.NotUntil > many[0]+int64(30*time.Minute)
	}
	if c := r.await("auto/"+shop, "an outcome", ended); c.Error != "" {
		t.Error(c.Error)
	}
}

func TestRun_MakesAForgottenAccountAgain(t *testing.T) {
	r := newRig(t, 0)
	route(t, r.Local, shop, "auto")
	r.lead(r.Local)
	r.issued(1)
	r.pebble.Restart(t)
	r.edit(func(c *object.Certificate) { c.RenewAt = 1 })
	verify(t, r.issued(2), shop, r.pebble.Root(t))
	r.wantOrders(2)
}

func TestRun_KeepsToRetryAfter(t *testing.T) {
	r := newRig(t, 0)
	busy := newAddress()
	serve(t, busy, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Retry-After", "7200")
		w.WriteHeader(http.StatusServiceUnavailable)
	})
	r.set(func(p *object.Proxy) { p.Directory = "http://" + busy.String() })
	route(t, r.Local, shop, "auto")
	r.lead(r.Local)
	if wait := time.Until(at(r.fails(shop, "HTTP 503").NotUntil)); wait < time.Hour || wait > 2*time.Hour {
		t.Errorf("it waits for %v", wait)
	}
}

func TestRun_SignsPrivateNamesAndRemovesWhatIsOfNoUse(t *testing.T) {
	r := newRig(t, 0)
	r.Write(t, func(tx *store.Tx) { tx.Create(&object.Certificate{ID: "auto/old.example.com", NotAfter: 1}) })
	r.lead(r.Local)
	r.until("an authority and no record", func() bool {
		return len(r.settings().Authority.Cert) > 0 && r.Snapshot().Certificates.Len() == 0
	})
	route(t, r.Local, "*.lan", "internal")
	c := r.await("internal/*.lan", "a certificate", func(c *object.Certificate) bool { return len(c.Chain) > 0 })
	verify(t, c, "wiki.lan", r.settings().Authority.Cert)
	r.wantOrders(0)
}
