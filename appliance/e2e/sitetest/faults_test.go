package sitetest

import (
	"crypto/tls"
	"net"
	"net/netip"
	"strings"
	"syscall"
	"testing"
	"time"

	"skep/appliance/e2e/nodetest"
)

func (r *rig) leader() *nodetest.Node {
	r.tb.Helper()
	return r.node(strings.TrimSpace(r.await(`^\s*m\w+\s*$`, func() string {
		out, _ := r.manager.CLI(r.tb, r.Docker).Try("node", "ls", "--format", `{{if eq .ManagerStatus "Leader"}}{{.Hostname}}{{end}}`)
		return out
	})))
}

// survivor makes another node than lost get the commands.
func (r *rig) survivor(lost *nodetest.Node) {
	for _, n := range r.members() {
		if n != lost {
			r.manager = n
		}
	}
}

// serial returns the number of the valid certificate that an address shows for the shop, or the error.
func (r *rig) serial(at netip.Addr) string {
	c, err := r.dial(r.tb.Context(), at, "443")
	if err != nil {
		return err.Error()
	}
	defer c.Close()
	secure := tls.Client(c, &tls.Config{RootCAs: r.roots, ServerName: shop})
	if err = secure.HandshakeContext(r.tb.Context()); err != nil {
		return err.Error()
	}
	return secure.ConnectionState().PeerCertificates[0].SerialNumber.String()
}

func TestSites_AreRenewedByANewLeader(t *testing.T) {
	onlyLong(t)
	r := newRig(t, time.Minute)
	r.form("m1", "m2", "m3")
	r.serveShop()
	first, lost := r.await(`^\d+$`, func() string { return r.serial(r.manager.Addr) }), r.leader()
	lost.PowerOff(t)
	r.survivor(lost)
	r.pebble.SetAddresses(t, shop, append(r.addresses(), lost.Addr)...) // the dead machine stays in DNS
	r.pebble.SetAddresses(t, "www.example.test", r.manager.Addr)
	for _, at := range r.addresses() {
		if !nodetest.Eventually(func() bool {
			now := r.serial(at)
			r.expect(`^\d+$`, now)
			return now != first || t.Failed()
		}) {
			t.Fatalf("%s still has the first certificate", at)
		}
		r.awaitPage(at, shopPage, "200 name=web")
	}
}

func TestSites_OutliveTheProxyAndTheManagers(t *testing.T) {
	onlyLong(t)
	r := newRig(t, 0)
	r.form("m1", "w1", "w2")
	w1, w2 := r.node("w1"), r.node("w2")
	var other net.Listener
	must(t, w1.DoInNetwork(func() (err error) {
		other, err = net.Listen("tcp4", ":443")
		return err
	}))
	r.skep("http enable " + r.authority())
	r.manager.AwaitNamed(t, "can't bind port .*443")
	must(t, other.Close())
	r.docker("node update --availability drain m1")
	r.docker("node update --availability drain w1")
	r.serveShop()

	must(t, syscall.Kill(proxies(t, w1)[0], syscall.SIGKILL))
	r.expect("200 name=web", r.get(w1.Addr, shopPage))

	w1.Stop(t)
	r.pebble.SetAddresses(t, "new.example.test", w2.Addr) // the stopped node confirms no challenge
	r.docker("service update -d --no-resolve-image --label-add skep.http.redirect=new.example.test shop_web")
	r.awaitPage(w2.Addr, "https://new.example.test/", " 301 ")
	w1.PowerOff(t)
	r.manager.PowerOff(t)
	r.expect("200 name=web", r.get(w2.Addr, shopPage))
	w1.Launch(t)
	r.awaitPage(w1.Addr, shopPage, "200 name=web")
}
