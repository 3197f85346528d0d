package wireguard

import (
	"context"
	"crypto/rand"
	"errors"
	"log/slog"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"skep/net/link"
	"skep/net/link/linktest"
	"skep/net/link/vmtest"
	"skep/store/needs"
	"skep/store/pace"
	"skep/store/tunnel"
)

func TestMain(m *testing.M) {
	if code, taken := Main(); taken {
		os.Exit(code) //nolint:forbidigo // this process is wireguard-go
	}
	vmtest.Main(m, linktest.Main)
}

// The machine of the tests may have no WireGuard, and Debian's kernel has. There each packet is also delayed.
func TestInVM(t *testing.T) {
	vmtest.Run(t, vmtest.Machine{Tests: "^TestTunnel_", Modules: []string{"bridge", "veth", "nfnetlink", "sch_netem"}, Loadable: []string{"wireguard"}})
}

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// node is a machine with its end of the tunnel.
type node struct {
	*linktest.Machine
	*Tunnel
	peer    Peer
	private atomic.Pointer[[32]byte]
	stop    func()
}

// swarm has the nodes by their names. Those that begin with an m relay.
type swarm struct {
	t     *testing.T
	nodes map[string]*node
	names []string
}

func newSwarm(t *testing.T, names ...string) *swarm {
	t.Helper()
	needs.Root(t)
	needs.Long(t)
	t.Parallel()
	s, lan := &swarm{t: t, nodes: map[string]*node{}, names: names}, linktest.NewSwitch(t)
	for i, name := range names {
		n := &node{Machine: lan.Machine(t)}
		n.peer = Peer{Node: name, Slot: i + 1, Endpoints: []netip.Addr{n.Address}, Relays: name[0] == 'm'}
		n.peer.Key = n.renew()
		n.start(t, Config{
			Namespace: link.TunnelIn(t.TempDir()), Machine: n.Path, Scope: strings.ToLower(rand.Text()[:6]),
			Key: func() [32]byte { return *n.private.Load() }, Logger: slog.New(slog.NewTextHandler(t.Output(), nil)),
		})
		t.Cleanup(func() {
			n.stop()
			must(t, n.Destroy(context.WithoutCancel(t.Context())))
		})
		s.nodes[name] = n
	}
	s.delay(50 * time.Millisecond)
	return s
}

// delay sets the time that a packet takes from node to node. Only the virtual machine is sure to have netem.
func (s *swarm) delay(d time.Duration) {
	s.t.Helper()
	if !vmtest.Inside() {
		return
	}
	for _, n := range s.nodes {
		n.Within(s.t, func() error {
			card, err := netlink.LinkByName("eth0")
			if err != nil {
				return err
			}
			at := netlink.QdiscAttrs{LinkIndex: card.Attrs().Index, Parent: netlink.HANDLE_ROOT}
			return netlink.QdiscReplace(netlink.NewNetem(at, netlink.NetemQdiscAttrs{Latency: uint32(d.Microseconds())}))
		})
	}
}

// start is the start of a node's process.
func (n *node) start(t *testing.T, cfg Config) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	n.Tunnel = New(cfg)
	running.Go(func() { _ = n.Run(ctx) })
	n.stop = func() {
		cancel()
		running.Wait()
	}
}

// renew gives the node a new key, and returns its public half.
func (n *node) renew() string {
	key := tunnel.PrivateKey([]byte(rand.Text()))
	n.private.Store(&key)
	return tunnel.PublicKey(key)
}

// tell gives all nodes of the swarm its present state.
func (s *swarm) tell() {
	s.t.Helper()
	for _, name := range s.names {
		n := s.nodes[name]
		want := State{Port: 4789, Slot: n.peer.Slot, Key: n.peer.Key}
		for _, other := range s.names {
			if other != name {
				want.Peers = append(want.Peers, s.nodes[other].peer)
			}
		}
		must(s.t, n.Set(s.t.Context(), want))
	}
}

// way describes how packets of full size get from one node to another now.
func (s *swarm) way(from, to string) string {
	n := s.nodes[from]
	state := n.state()
	state.Peers = slices.DeleteFunc(slices.Clone(state.Peers), func(p Peer) bool { return p.Node != to })
	took := n.ping(s.t.Context(), state, tunnel.Address, tunnel.MTU)[state.Peers[0].Slot]
	switch p := n.pathsTo(n.state())[slices.IndexFunc(n.state().Peers, func(p Peer) bool { return p.Node == to })]; {
	case took == 0:
		return "silent"
	case p.Relay != "":
		return "through " + p.Relay
	}
	return "direct"
}

func (s *swarm) await(from, to, want string) {
	s.t.Helper()
	for end := time.Now().Add(time.Minute); ; _ = pace.Pause(s.t.Context(), 100*time.Millisecond) {
		got := s.way(from, to)
		if got == want {
			return
		}
		if time.Now().After(end) {
			s.t.Fatalf("from %s to %s: %s, want %s; fault: %v", from, to, got, want, s.nodes[from].Fault())
		}
	}
}

// cut makes a node drop what it sends to another, or ends that.
func (s *swarm) cut(from, to string, change func(*netlink.Route) error) {
	s.t.Helper()
	s.nodes[from].Within(s.t, func() error {
		return change(&netlink.Route{Type: unix.RTN_BLACKHOLE, Dst: link.IPNet(netip.PrefixFrom(s.nodes[to].Address, 32))})
	})
}

func TestTunnel_FindsARelayAndTheNextOneAndTheWayBack(t *testing.T) {
	s := newSwarm(t, "m1", "m2", "a", "b")
	s.cut("a", "b", netlink.RouteAdd) // in one direction only, and yet both ends must agree
	s.tell()
	s.await("a", "b", "through m1")
	s.await("b", "a", "through m1")
	s.nodes["m1"].stop()
	must(t, s.nodes["m1"].device.remove(t.Context()))
	s.await("a", "b", "through m2")
	s.cut("a", "b", netlink.RouteDel)
	s.await("a", "b", "direct")
}

// The leader tells all nodes at once. With this delay, WireGuard's own jitter cannot keep their handshakes apart.
func TestTunnel_ConnectsDistantNodesThatStartTogether(t *testing.T) {
	s := newSwarm(t, "a", "b", "c")
	s.delay(400 * time.Millisecond)
	s.tell()
	s.await("a", "b", "direct")
	s.await("b", "c", "direct")
	s.await("c", "a", "direct")
}

func TestTunnel_TriesTheNextEndpointWhichMayBeIPv6(t *testing.T) {
	s := newSwarm(t, "m1", "a")
	m1, a := s.nodes["m1"], s.nodes["a"]
	m1.peer.Endpoints = []netip.Addr{m1.Address.Next().Next(), m1.Address6}
	a.peer.Endpoints = nil // as behind NAT
	s.tell()
	s.await("m1", "a", "direct")
	l, err := a.device.find()
	if must(t, err); vmtest.Inside() && l.Type() != "wireguard" {
		t.Errorf("the device is of the kind %s, although the kernel has WireGuard", l.Type())
	}
}

func TestTunnel_KeepsItsKeyUntilThePeersKnowTheNextAndShutsOutARemovedNode(t *testing.T) {
	s := newSwarm(t, "m1", "a", "b")
	a := s.nodes["a"]
	a.peer.Endpoints = nil
	s.tell()
	s.await("m1", "a", "direct")
	next := a.renew()
	keyInUse := func() string {
		a.stop()
		must(t, a.converge(t.Context()))
		have, _, err := a.device.read(t.Context())
		must(t, err)
		a.start(t, a.cfg)
		s.tell()
		return tunnel.PublicKey(have.private)
	}
	if keyInUse() != a.peer.Key {
		t.Error("the node has changed its key before the others know the new one")
	}
	s.nodes["b"].peer.Away = true
	if s.tell(); a.converge(t.Context()) != nil || a.PublicKey() != a.peer.Key {
		t.Error("the node announces a key that a peer cannot learn")
	}
	s.nodes["b"].peer.Away = false
	if s.tell(); a.PublicKey() != next {
		t.Error("the node does not announce its new key")
	}
	a.peer.Key = next
	if s.tell(); keyInUse() != next {
		t.Error("the node has kept its key")
	}
	s.await("m1", "a", "direct")
	s.await("b", "m1", "direct")
	s.names = s.names[:2]
	s.tell()
	s.await("b", "m1", "silent")
}

func TestTunnel_OutlivesTheProcessAndGivesThePortBack(t *testing.T) {
	s := newSwarm(t, "m1", "a")
	m1 := s.nodes["m1"]
	s.tell()
	s.await("a", "m1", "direct")
	m1.stop()
	s.await("a", "m1", "direct")
	must(t, m1.device.remove(t.Context())) // as after a crash of wireguard-go
	m1.start(t, m1.cfg)
	s.tell()
	s.await("a", "m1", "direct")
	m1.stop()
	if l, _ := m1.device.find(); l.Type() != "wireguard" {
		hang(t, socketPath(m1.device.name))
	}
	must(t, m1.Set(t.Context(), State{}), m1.device.awaitPort(t.Context(), 4789))
	if _, err := os.Stat(socketPath(m1.device.name)); err == nil {
		t.Error("the socket of wireguard-go is left")
	}
}

// hang stops the wireguard-go that listens at a socket.
func hang(t *testing.T, socket string) {
	t.Helper()
	fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	must(t, err, unix.Connect(fd, &unix.SockaddrUnix{Name: socket}))
	defer unix.Close(fd)
	who, err := unix.GetsockoptUcred(fd, unix.SOL_SOCKET, unix.SO_PEERCRED)
	if must(t, err); who.Uid != user {
		t.Fatalf("wireguard-go runs as user %d", who.Uid)
	}
	must(t, unix.Kill(int(who.Pid), unix.SIGSTOP))
}
