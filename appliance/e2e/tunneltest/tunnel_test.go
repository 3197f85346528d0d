package tunneltest

import (
	"errors"
	"fmt"
	"math"
	"net"
	"strings"
	"testing"
	"time"

	"golang.zx2c4.com/wireguard/wgctrl"

	"skep/appliance/e2e/nodetest"
	"skep/net/link/linktest"
	"skep/net/nft"
)

// closeAllBut gives a machine a firewall that takes nothing but the two ports from outside, and forwards
// nothing between other machines.
func closeAllBut(tb testing.TB, n *nodetest.Node) {
	tb.Helper()
	const tcp, udp = 6, 17
	outside := nft.Rule{}.IfName("eth0")
	must(tb, n.DoInNetwork(func() error {
		c, err := nft.Open()
		if err != nil {
			return err
		}
		defer c.Close()
		return c.Add(nft.Table{Family: nft.Inet, Name: "firewall", Chains: []nft.Chain{
			nft.BaseChain("in", "filter", nft.Input, 0,
				outside.Established().Accept(), outside.Proto(tcp).DestinationPort(2377).Accept(), outside.Proto(udp).DestinationPort(4789).Accept(), outside.Drop()),
			nft.BaseChain("through", "filter", nft.Forward, 0, outside.Drop()),
		}})
	}))
}

func TestHiddenWorkers_TakePartFully(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.found("")
	closeAllBut(t, r.manager)
	home, office := r.AddRouter(t, "home", false), r.AddRouter(t, "office", true)
	w1, w2, w3 := r.join("w1", home), r.join("w2", office), r.join("w3", office)
	r.awaitCheck(`m1 +w1 +direct, ` + home.Addr.String() + `.*w1 +w2 +through m1 +\d+s ago .*w2 +w3 +direct, ` + w3.Addr.String())
	r.skep("network create -d overlay --opt encrypted shop") // the tunnel stands in for IPsec
	r.serve(w1, 8000)
	r.serve(w2, 8001)
	if frames := r.legible(func() { r.awaitTraffic(w1, w2) }); frames > 0 {
		t.Errorf("%d frames between the machines show a request or a page", frames)
	}
	r.awaitPage(w3.Client(), net.JoinHostPort(w3.Addr.String(), "8000"))
	r.await("^<nil>$", func() string { return fmt.Sprint(gossips(w1)) })
	r.manager.AwaitWell(t)
	r.awaitCheck(`ENDPOINT.*FULL SIZE`, "shop")

	t.Log("the home gets another address")
	began := time.Now()
	home.Readdress(t, home.Addr.Next().Next().Next())
	r.awaitTraffic(w1, w2)
	t.Logf("back after %v", time.Since(began))
	r.awaitCheck(`m1 +w1 +direct, ` + home.Addr.String())

	t.Log("the relay's process is away, and returns as another version")
	between := w1.Container(r.containerOn(w1))
	r.manager.Kill(t)
	r.awaitPage(between, "w2")
	r.manager.Start(t)
	r.upgrade(r.manager)
	r.awaitTraffic(w1, w2)

	t.Log("the home's router drops large packets")
	must(t, errors.Join(w1.DoInNetwork(segmentEarly), r.manager.DoInNetwork(segmentEarly)))
	home.DropUDP(t, 1280)
	r.awaitCheck(`m1 +w1 [^\n]*yes, in parts.*w1 +m1 [^\n]*yes, in parts`)
	r.awaitTraffic(w1, w2)

	t.Log("and then all of UDP")
	home.DropUDP(t, 0)
	r.manager.AwaitNamed(t, `cannot reach w1 through WireGuard, which needs UDP port 4789`)
	home.DropUDP(t, math.MaxUint16)
	r.awaitTraffic(w1, w2)
	r.manager.AwaitWell(t)
}

// segmentEarly makes a machine send single packets, as over a cable, and no batches.
func segmentEarly() error { return linktest.SoftwareChecksums("eth0") }

// gossips tries gossip's port of the first node, from inside the tunnel.
func gossips(n *nodetest.Node) error {
	return n.DoInTunnel(func() error {
		conn, err := net.DialTimeout("tcp", "254.83.0.1:7946", time.Second)
		if err != nil {
			return err
		}
		return conn.Close()
	})
}

func TestMode_TurnsOnForTheFirstPublicNode(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.Public = false
	r.found("")
	r.skep("network create -d overlay shop")
	r.Public = true
	w1 := r.Add(t, "w1", nodetest.Joiner)
	r.manager.Shell(t, "ip route add "+w1.Addr.String()+" dev eth0")
	w1.Shell(t, "ip route add "+r.manager.Addr.String()+" dev eth0")
	w1.WriteToken(t, r.manager)
	if frames := r.legible(func() {
		w1.Start(t)
		r.serve(w1, 8000)
		r.awaitTraffic(w1)
	}); frames > 0 {
		t.Errorf("%d frames between the machines show a request or a page", frames)
	}
}

func TestMode_ChangesWithoutRestartingATask(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.found("--wireguard=false")
	w1, w2 := r.join("w1", nil), r.join("w2", r.AddRouter(t, "home", true))
	r.manager.AwaitNamed(t, `(?s)not encrypted, and goes to the public addresses of m1, w1.*skep swarm update --wireguard`)
	r.manager.AwaitNamed(t, `(?s)w2.*behind NAT.*skep swarm update --wireguard`)
	r.skep("network create -d overlay shop")
	r.serve(w1, 8000)
	r.serve(w2, 8001)
	tasks := r.skep("service ps -q w1 w2")
	if r.legible(func() { r.awaitTraffic(w1) }) == 0 {
		t.Fatal("the capture shows no request of a swarm without WireGuard")
	}

	r.skep("swarm update --wireguard")
	r.awaitCheck("")
	if frames := r.legible(func() { r.awaitTraffic(w1, w2) }); frames > 0 {
		t.Errorf("%d frames between the machines show a request or a page", frames)
	}
	r.manager.AwaitWell(t)

	t.Log("a node that is away holds up a change of the mode")
	w1.Stop(t)
	r.await("^disconnected", func() string { return r.skep("node inspect -f {{.Status.State}} w1") })
	if out, err := r.manager.CLI(t, r.binary).Try("swarm", "update", "--wireguard=false"); err == nil || !strings.Contains(out, "stopped or locked on w1") {
		t.Fatalf("got %v: %s", err, out)
	}
	w1.Start(t)

	t.Log("all nodes get new certificates, and with them new keys")
	before := keyOf(t, w2)
	r.skep("swarm ca --rotate --quiet")
	r.await("true", func() string { return fmt.Sprint(keyOf(t, w2) != before) })
	r.awaitCheck("")
	r.awaitTraffic(w1, w2)

	r.skep("swarm update --wireguard=false")
	r.await("^[1-9]", func() string { return fmt.Sprint(r.legible(func() { r.awaitTraffic(w1) })) })
	r.skep("swarm update --wireguard --task-history-limit 3")
	r.awaitTraffic(w1, w2)
	if now := r.skep("service ps -q w1 w2"); now != tasks {
		t.Errorf("the tasks %q have become %q", tasks, now)
	}

	t.Log("a worker reboots while the manager is off")
	w2.Stop(t)
	r.manager.PowerOff(t)
	w2.PowerOff(t)
	w2.PowerOn(t)
	w2.Start(t)
	r.awaitCheckAt(w2, `w2 +w1 +direct[^\n]* ok`)
}

// keyOf returns the public key of a node's device.
func keyOf(t *testing.T, n *nodetest.Node) (key string) {
	t.Helper()
	must(t, n.DoInTunnel(func() error {
		c, err := wgctrl.New()
		if err != nil {
			return err
		}
		defer c.Close()
		d, err := c.Device("wg" + n.Scope())
		if err == nil {
			key = d.PublicKey.String()
		}
		return err
	}))
	return key
}

func TestHiddenManagers_AreToldWhatToDo(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.found("")
	home := r.AddRouter(t, "home", false)
	m2 := r.AddBehind(t, "m2", "", home)
	m2.Start(t)
	out, err := m2.CLI(t, r.binary).Try("swarm", "join", "--token", strings.TrimSpace(r.skep("swarm join-token -q manager")), r.manager.Addr.String())
	if err == nil || !strings.Contains(out, "behind NAT") || !strings.Contains(out, "--advertise-addr "+home.Addr.String()) {
		t.Errorf("a hidden manager gets %v: %s", err, out)
	}
	r.join("w1", home)
	r.skep("node promote w1")
	r.manager.AwaitNamed(t, "(?s)behind NAT at "+home.Addr.String()+".*skep node demote w1")
	r.skep("node demote w1")
	r.manager.AwaitWell(t)
}

func TestForwardedManager_IsFoundAtItsNewAddress(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.DHCP = true // no address in the node files
	home := r.AddRouter(t, "home", false)
	r.manager = r.AddBehind(t, "m1", "", home)
	home.Forward(t, r.manager, 2377, 4789)
	r.manager.Start(t)
	r.skep("swarm init --advertise-addr " + home.Addr.String())
	w1 := r.AddBehind(t, "w1", "", r.AddRouter(t, "office", false)) // so the manager cannot call it
	w1.Start(t)
	w1.CLI(t, r.binary).Run("swarm", "join", "--token", strings.TrimSpace(r.skep("swarm join-token -q worker")), home.Addr.String())
	r.awaitCheck(`w1 +m1 +direct, ` + home.Addr.String())
	r.manager.AwaitWell(t)

	home.Readdress(t, home.Addr.Next().Next())
	home.Forward(t, r.manager, 2377, 4789)
	w1.AwaitNamed(t, "skep swarm readdress --manager ADDRESS")
	r.manager.AwaitNamed(t, "(?s)w1 is down.*skep swarm readdress --advertise-addr NEW")
	r.skep("swarm readdress --advertise-addr " + home.Addr.String())
	w1.CLI(t, r.binary).Run("swarm", "readdress", "--manager", home.Addr.String())
	r.awaitCheck(`w1 +m1 +direct, ` + home.Addr.String())
	r.manager.AwaitWell(t)
}
