package swarmtest

import (
	"cmp"
	"context"
	"net"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"skep/admin/api"
	"skep/appliance/e2e/nodetest"
	"skep/net/floating"
)

const floatingAddress = "10.77.0.200"

// floatingSwarm is three managers with a published port, and a client on their switch that has the
// context "floating" for the floating address.
type floatingSwarm struct {
	*nodetest.Swarm
	tb       testing.TB
	managers []*nodetest.Node
	client   *nodetest.Node
	config   string // the client's directory for contexts
}

func newFloatingSwarm(tb testing.TB) *floatingSwarm {
	tb.Helper()
	s := &floatingSwarm{Swarm: nodetest.NewSwarm(tb, nodeBinary(tb), dockerCLI(tb)), tb: tb, config: tb.TempDir()}
	s.client = s.Add(tb, "client", "")
	file := s.client.Path("admin.yaml")
	s.run(nodeBinary(tb), "credentials", "floating", "--host", floatingAddress, "--node-file", file)
	section, err := os.ReadFile(file)
	if err != nil {
		tb.Fatal(err)
	}
	_, certificates, _ := strings.Cut(string(section), "  tls:\n") // without hosts: the nodes need not know the address
	s.Admin = "  tls:\n" + certificates
	s.Form(tb, "m1", "m2", "m3")
	s.managers = s.Nodes()[1:]
	s.managers[0].CLI(tb, s.Docker).Run("service", "create", "-q", "--name", "web", "-p", "8080:80", "--mode", "global", "--update-monitor", "1s", "skep/hello")
	return s
}

// try runs a program on the client's machine.
func (s *floatingSwarm) try(program string, args ...string) (string, error) {
	var out []byte
	err := s.client.DoInNetwork(func() (err error) {
		ctx, cancel := context.WithTimeout(s.tb.Context(), nodetest.Timeout)
		defer cancel()
		cmd := exec.CommandContext(ctx, program, args...)
		cmd.Env = append(os.Environ(), "DOCKER_CONFIG="+s.config, "DOCKER_HOST=")
		out, err = cmd.CombinedOutput()
		return err
	})
	return string(out), err
}

func (s *floatingSwarm) run(program string, args ...string) string {
	s.tb.Helper()
	out, err := s.try(program, args...)
	if err != nil {
		s.tb.Fatalf("%q: %v\n%s", args, err, out)
	}
	return out
}

func (s *floatingSwarm) skep(at *nodetest.Node) *nodetest.CLI { return at.CLI(s.tb, nodeBinary(s.tb)) }

// get requests a page at the floating address, on a new connection.
func (s *floatingSwarm) get(timeout time.Duration) error {
	dial := func(_ context.Context, network, address string) (conn net.Conn, err error) {
		err = s.client.DoInNetwork(func() (err error) {
			conn, err = (&net.Dialer{Timeout: timeout}).DialContext(s.tb.Context(), network, address)
			return err
		})
		return conn, err
	}
	client := &http.Client{Timeout: timeout, Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}
	return fetch(s.tb.Context(), client, "http://"+floatingAddress+":8080/")
}

// has reports whether a machine has a floating address on its card.
func (s *floatingSwarm) has(n *nodetest.Node) bool {
	var cards floating.Cards
	err := n.DoInNetwork(func() (err error) {
		cards, err = floating.ListCards(func(name string) bool { return name != "eth0" })
		return err
	})
	if err != nil {
		s.tb.Fatal(err)
	}
	return len(cards.Floating()) > 0
}

// awaitHolder waits until exactly one of the nodes has the address, and the published port answers there.
func (s *floatingSwarm) awaitHolder(among ...*nodetest.Node) *nodetest.Node {
	s.tb.Helper()
	var have []*nodetest.Node
	if !nodetest.Eventually(func() bool {
		have = slices.DeleteFunc(slices.Clone(among), func(n *nodetest.Node) bool { return !s.has(n) })
		return len(have) == 1 && s.get(time.Second) == nil
	}) {
		s.tb.Fatalf("%d nodes have the address, and a request gives: %v", len(have), s.get(time.Second))
	}
	return have[0]
}

func (s *floatingSwarm) without(n *nodetest.Node) []*nodetest.Node {
	return slices.DeleteFunc(slices.Clone(s.managers), func(m *nodetest.Node) bool { return m == n })
}

// addOn adds the address so that a certain manager gets it, and all may hold it.
func (s *floatingSwarm) addOn(n *nodetest.Node) {
	s.tb.Helper()
	skep := s.skep(n)
	skep.Run("node", "update", "--label-add", "edge=yes", n.Name)
	for _, m := range s.without(n) {
		skep.Run("node", "update", "--label-add", "edge=no", m.Name)
	}
	skep.Run("address", "add", floatingAddress, "--constraint", "node.labels.edge==yes")
	for _, m := range s.without(n) {
		skep.Run("node", "update", "--label-add", "edge=yes", m.Name)
	}
	if !nodetest.Eventually(func() bool { return len(s.listed(n).Candidates) == len(s.managers) }) || s.awaitHolder(s.managers...) != n {
		s.tb.Fatalf("want the address on %s, with all candidates: %+v", n.Name, s.listed(n))
	}
}

func (s *floatingSwarm) listed(at *nodetest.Node) api.Address {
	var all []api.Address
	if err := ask(at, "/skep/addresses", &all); err != nil || len(all) != 1 {
		return api.Address{}
	}
	return all[0]
}

// wantContextAt checks that docker reaches a node by the floating address, and can manage the swarm there.
func (s *floatingSwarm) wantContextAt(n *nodetest.Node) {
	s.tb.Helper()
	var out string
	if !nodetest.Eventually(func() bool {
		out, _ = s.try(s.Docker, "--context", "floating", "node", "inspect", "self", "--format", "{{.Description.Hostname}}")
		return out == n.Name+"\n"
	}) {
		s.tb.Fatalf("the context leads to %q, want %s", out, n.Name)
	}
}

func TestAddress_MovesToANodeThatWorks(t *testing.T) {
	t.Parallel()
	s := newFloatingSwarm(t)
	first := leader(t, s.Swarm, s.managers[0])
	s.refusesBadAddresses(first)
	s.addOn(first)
	s.wantContextAt(first)

	t.Log("the power of the holder is cut")
	first.PowerOff(t)
	second := s.awaitHolder(s.without(first)...)
	s.wantContextAt(second)
	first.Start(t)
	second.AwaitWell(t)
	eventually(t, "the node that is back leaves the address to the holder", func() bool {
		return s.awaitHolder(s.managers...).Name == s.listed(second).Holder
	})

	t.Log("the process of the holder is killed")
	s.outlastsItsProcess(s.awaitHolder(s.managers...))

	t.Log("the holder is drained")
	second = s.awaitHolder(s.managers...)
	s.skep(second).Run("node", "update", "--availability", "drain", second.Name)
	third := s.awaitHolder(s.without(second)...)
	s.wantContextAt(third)
	s.skep(third).Run("node", "update", "--availability", "active", second.Name)

	t.Log("the holder is cut off")
	s.Partition(t, []string{third.Name}, []string{s.without(third)[0].Name, s.without(third)[1].Name})
	fourth := s.awaitHolder(s.without(third)...)
	if !s.has(third) {
		t.Error("a holder without a leader has let go, although it hears no other card")
	}
	s.Heal(t)
	eventually(t, "the former holder lets go", func() bool { return !s.has(third) })
	s.wantContextAt(s.awaitHolder(s.without(third)...))

	t.Log("no node meets the constraints")
	fourth.AwaitWell(t)
	for _, m := range s.managers {
		s.skep(fourth).Run("node", "update", "--label-rm", "edge", m.Name)
	}
	fourth.AwaitNamed(t, `(?s)floating IP 10.77.0.200: no node holds it.*m1 does not meet its constraints`)
	s.skep(fourth).Run("node", "update", "--label-add", "edge=yes", fourth.Name)
	s.awaitHolder(fourth)
	s.skep(fourth).Run("address", "rm", floatingAddress)
	eventually(t, "no card has the address", func() bool { return !slices.ContainsFunc(s.managers, s.has) })
	fourth.AwaitWell(t)

	t.Log("the only node with IPv6 gets an address, and leaves the swarm")
	last := s.without(fourth)[0]
	s.addOwn(last, "fd77::1/64")
	s.addOwn(s.client, "fd77::2/64")
	if out := s.skep(fourth).Run("address", "add", "fd77::200"); !strings.Contains(out, "only "+last.Name+" can hold the floating IP") {
		t.Errorf("address add: %s", out)
	}
	eventually(t, "the admin API answers there", func() bool {
		out, _ := s.try(nodeBinary(t), "--context", "floating", "-H", "tcp://[fd77::200]:2376", "address", "ls")
		return strings.Contains(out, "fd77::200   "+last.Name)
	})
	s.skep(last).Run("swarm", "leave", "--force")
	eventually(t, "its card has no floating address", func() bool { return !s.has(last) })
	fourth.AwaitNamed(t, "floating IP fd77::200: no node holds it")
}

func (s *floatingSwarm) addOwn(n *nodetest.Node, prefix string) {
	s.tb.Helper()
	if err := n.DoInNetwork(func() error {
		card, err := netlink.LinkByName("eth0")
		if err != nil {
			return err
		}
		a, _ := netlink.ParseAddr(prefix) // which is valid
		return netlink.AddrAdd(card, a)
	}); err != nil {
		s.tb.Fatal(err)
	}
}

func (s *floatingSwarm) refusesBadAddresses(at *nodetest.Node) {
	s.tb.Helper()
	for args, want := range map[string]string{
		s.client.Addr.String():      "is in use: the machine with the MAC address 02:00:00:4d:00:01",
		s.managers[1].Addr.String(): "is node m2's own address",
		"10.78.0.1":                 "choose one in 10.77.0.0/24",
		floatingAddress + " --constraint node.labels.edge==yes": "meets the constraints",
	} {
		if out, err := s.skep(at).Try(strings.Fields("address add " + args)...); err == nil || !strings.Contains(out, want) {
			s.tb.Errorf("address add %s: %v: %s; want %q", args, err, out, want)
		}
	}
}

// outlastsItsProcess sends requests while the holder's process is away for long enough that gossip suspects it.
func (s *floatingSwarm) outlastsItsProcess(holder *nodetest.Node) {
	s.tb.Helper()
	const away, promised = 3 * time.Second, 5 * time.Second
	other := s.without(holder)[0]
	since := s.listed(other).Since
	killed := time.Now()
	holder.Kill(s.tb)
	var failure error
	for pace := time.Tick(50 * time.Millisecond); time.Since(killed) < away; <-pace {
		failure = cmp.Or(failure, s.get(promised))
	}
	holder.Start(s.tb)
	var now api.Address
	nodetest.Eventually(func() bool { now = s.listed(other); return now.Card != "" })
	if took := time.Since(killed); took > promised {
		s.tb.Logf("the restart took %v, so the address may move", took)
	} else if failure != nil || !now.Since.Equal(since) {
		s.tb.Errorf("after a restart of %s within %v: request: %v; address: %+v", holder.Name, took, failure, now)
	}
}

// BenchmarkAddressLost is the time from the holder's loss of power until a client's request is answered at
// the floating address.
func BenchmarkAddressLost(b *testing.B) {
	for _, role := range []string{"follower", "leader"} {
		b.Run(role, func(b *testing.B) {
			s := newFloatingSwarm(b)
			var times []time.Duration
			for b.Loop() {
				times = append(times, s.loseHolder(b, role == "leader"))
			}
			median(b, times, "lost-to-answer")
		})
	}
}

func (s *floatingSwarm) loseHolder(b *testing.B, leads bool) time.Duration {
	b.Helper()
	lost := leader(b, s.Swarm, s.managers[0])
	if !leads {
		lost = another(s.Swarm, lost)
	}
	s.addOn(lost)
	began := time.Now()
	lost.PowerOff(b)
	every(b, func() bool { return s.get(100*time.Millisecond) == nil })
	took := time.Since(began)
	lost.Start(b)
	s.skep(lost).Run("address", "rm", floatingAddress)
	another(s.Swarm, lost).AwaitWell(b)
	return took
}
