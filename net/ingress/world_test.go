// SPDX-License-Identifier: Apache-2.0

package ingress_test

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/moby/moby/api/types/network"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"skep/net/ingress"
	"skep/net/ipam"
	"skep/net/link"
	"skep/net/link/linktest"
	"skep/net/nft"
	"skep/net/overlay"
	"skep/net/publish"
	"skep/store/needs"
)

// fabric is the ingress network of the tests.
var (
	networkBridge = netip.MustParsePrefix("10.0.0.0/24")
	gateway       = netip.MustParseAddr("10.0.0.1")
	inside        = netip.MustParsePrefix("172.17.0.0/20") // of every node's bridge
	router        = netip.MustParseAddr("172.17.0.2")
)

// world is some nodes with a mesh, and what is published.
type world struct {
	tb        testing.TB
	lan       *linktest.Switch
	nodes     []*meshNode
	published []ingress.Published
	tasks     []*task
	last      byte // of the tasks' addresses
}

func newWorld(tb testing.TB, nodes int) *world {
	tb.Helper()
	needs.Root(tb)
	w := &world{tb: tb, lan: linktest.NewSwitch(tb), last: 9}
	for range nodes {
		w.nodes = append(w.nodes, w.newNode())
	}
	w.set()
	return w
}

// meshNode is a machine with all that a node has for the mesh.
type meshNode struct {
	*linktest.Machine
	*ingress.Mesh
	overlay    *overlay.Overlay
	link       *link.Conn
	config     ingress.Config
	slot       int
	second     netip.Addr // another address of the machine
	containers byte       // on its bridge
}

func (w *world) newNode() *meshNode {
	tb := w.tb
	tb.Helper()
	slot := 3*len(w.nodes) + 1
	n := &meshNode{Machine: w.lan.Machine(tb), slot: slot, containers: 9}
	scope := fmt.Sprintf("00000%x", slot)
	log := slog.New(slog.NewTextHandler(tb.Output(), nil))
	n.config = ingress.Config{
		Scope: scope, Bridge: "sk" + scope, BridgeSubnet: inside, BridgeGateway: inside.Addr().Next(), Sandbox: router, Logger: log,
		Mode: mode(),
	}
	b := n.Address.As4()
	b[3] += 100
	n.second = netip.AddrFrom4(b)
	n.Within(tb, func() (err error) {
		if n.link, err = link.Open(); err != nil {
			return err
		}
		if err = link.Sysctl("net/ipv4/ip_forward", "1"); err != nil {
			return err
		}
		if err = addAddress(netip.PrefixFrom(n.second, 24)); err != nil {
			return err
		}
		gw := n.config.BridgeGateway
		if _, err = n.link.EnsureBridge(link.Bridge{Name: n.config.Bridge, Address: netip.PrefixFrom(gw, inside.Bits()), MAC: ipam.MAC(gw), MTU: 1500}); err != nil {
			return err
		}
		if err = onFilter(func(c *nft.Conn) error {
			return c.Replace(publish.Plan(publish.Network{Table: "skep-" + scope, Bridge: n.config.Bridge, Subnet: inside}, nil))
		}); err != nil {
			return err
		}
		n.overlay, err = overlay.Open(tb.Context(), overlay.Config{RunDir: filepath.Join(tb.TempDir(), "run"), Scope: scope, Logger: log})
		return err
	})
	n.open(tb)
	tb.Cleanup(func() { n.destroy(tb) })
	return n
}

func (n *meshNode) open(tb testing.TB) {
	tb.Helper()
	n.Within(tb, func() (err error) {
		n.Mesh, err = ingress.OpenMesh(tb.Context(), n.config)
		return err
	})
}

// alone takes away what could help the mesh: the table of the node's own ports,
// and that bridged packets are translated, too.
func (n *meshNode) alone(tb testing.TB) {
	tb.Helper()
	n.Within(tb, func() error {
		err := link.Sysctl("net/bridge/bridge-nf-call-iptables", "0")
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		return onFilter(func(c *nft.Conn) error { return c.Delete(nft.IPv4, "skep-"+n.config.Scope) })
	})
}

// restart is what a new process does after the old one was killed.
func (n *meshNode) restart(tb testing.TB) {
	tb.Helper()
	if err := n.Close(); err != nil {
		tb.Error(err)
	}
	n.open(tb)
}

func (n *meshNode) destroy(tb testing.TB) {
	tb.Helper()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(tb.Context()), time.Minute)
	defer cancel()
	n.Within(tb, func() error { return n.Destroy(ctx) })
	n.leavesNothing(tb)
	if err := n.Close(); err != nil {
		tb.Error(err)
	}
	n.Within(tb, func() error { return n.overlay.Destroy(ctx) })
	if err := n.overlay.Close(); err != nil {
		tb.Error(err)
	}
	n.link.Close()
}

// leavesNothing fails if there is anything of the mesh on the node.
func (n *meshNode) leavesNothing(tb testing.TB) {
	tb.Helper()
	if names, err := n.link.Names("skm"); err != nil || len(names) > 0 {
		tb.Errorf("devices are left: %s, %v", names, err)
	}
	n.Within(tb, func() error {
		if text := tableText(tb, nft.IPv4, "skep-mesh-"+n.config.Scope); text != "" {
			tb.Errorf("left on the node:\n%s", text)
		}
		return nil
	})
	path, ok := n.overlay.Namespace("ingress")
	if !ok {
		return
	}
	withFilter(tb, path, func() error {
		for _, f := range []nft.Family{nft.IPv4, nft.Bridge, nft.Inet} {
			for _, name := range []string{"skep-mesh", "skep-mesh-ports"} {
				if text := tableText(tb, f, name); text != "" {
					tb.Errorf("left in the network's namespace:\n%s", text)
				}
			}
		}
		if _, err := net.InterfaceByName("node0"); err == nil {
			tb.Error("the uplink is left")
		}
		return nil
	})
}

func tableText(tb testing.TB, f nft.Family, name string) (text string) {
	tb.Helper()
	err := onFilter(func(c *nft.Conn) error {
		t, ok, err := c.Read(f, name)
		if ok {
			text = t.String()
		}
		return err
	})
	if err != nil {
		tb.Fatal(err)
	}
	return text
}

func onFilter(f func(*nft.Conn) error) error {
	c, err := nft.Open()
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()
	return f(c)
}

func addAddress(p netip.Prefix) error {
	h, err := netlink.NewHandle(0) // route
	if err != nil {
		return err
	}
	defer h.Close()
	l, err := h.LinkByName("eth0")
	if err != nil {
		return err
	}
	a, err := netlink.ParseAddr(p.String())
	if err != nil {
		return err
	}
	if p.Addr().Is6() {
		a.Flags = unix.IFA_F_NODAD // so that it can be used at once
	}
	return h.AddrAdd(l, a)
}

func withFilter(tb testing.TB, path string, f func() error) {
	tb.Helper()
	if err := link.Within(path, f); err != nil {
		tb.Fatal(err)
	}
}

// set calls Set on all nodes.
func (w *world) set() {
	w.tb.Helper()
	for _, n := range w.nodes {
		w.setNode(n)
	}
}

func (w *world) setNode(n *meshNode) {
	w.tb.Helper()
	next := w.network(n)
	n.Within(w.tb, func() error {
		if err := n.overlay.Set(w.tb.Context(), []*overlay.Network{next}); err != nil {
			return err
		}
		return n.Set(w.tb.Context(), w.state(n))
	})
}

func (w *world) network(n *meshNode) *overlay.Network {
	out := &overlay.Network{
		ID: "ingress", VNI: 4096, Port: 4789, MTU: 1450, Local: n.Address,
		Subnets: []overlay.Subnet{{Prefix: networkBridge, Gateway: gateway}},
		Router: &overlay.Router{MAC: ingress.RouterMAC(n.slot), Addresses: []netip.Prefix{
			netip.PrefixFrom(gateway, networkBridge.Bits()), netip.PrefixFrom(ingress.RouterAddress(n.slot), 32),
		}},
	}
	for _, o := range w.nodes {
		if o != n {
			out.Peers = append(out.Peers, overlay.Peer{MAC: ingress.RouterMAC(o.slot), VTEP: o.Address})
		}
	}
	for _, t := range w.tasks {
		if t.node != n {
			out.Peers = append(out.Peers, overlay.Peer{Addresses: []netip.Addr{t.address}, MAC: ipam.MAC(t.address), VTEP: t.node.Address})
		}
	}
	return out
}

func (w *world) state(n *meshNode) ingress.State {
	path, _ := n.overlay.Namespace("ingress")
	s := ingress.State{Namespace: path, Slot: n.slot, Subnets: []netip.Prefix{networkBridge}, Published: w.published}
	for _, o := range w.nodes {
		s.Routers = append(s.Routers, o.slot)
	}
	return s
}

// task is a container on a node's bridge and on the ingress network.
type task struct {
	name    string
	node    *meshNode
	path    string
	address netip.Addr // on the ingress network
	near    netip.Addr // on the node's bridge
}

func (t *task) Within(tb testing.TB, f func() error) { tb.Helper(); withFilter(tb, t.path, f) }

// standalone makes a container that is on the node's bridge only.
func (n *meshNode) standalone(tb testing.TB, name string) *task {
	tb.Helper()
	n.containers++
	b := inside.Addr().As4()
	b[3] = n.containers
	t := &task{name: name, node: n, path: filepath.Join(tb.TempDir(), "ns"), near: netip.AddrFrom4(b)}
	v := link.NewVeth{
		Name: fmt.Sprintf("v%s%x", n.config.Scope, b), Bridge: n.config.Bridge, Peer: "eth0", MTU: 1500,
		Address: netip.PrefixFrom(t.near, inside.Bits()), Gateway: n.config.BridgeGateway, MAC: ipam.MAC(t.near), Hairpin: true,
	}
	if err := link.Create(t.path, func() error { return n.link.AddVeth(v) }); err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() {
		if err := link.Remove(t.path); err != nil {
			tb.Error(err)
		}
	})
	return t
}

// attachedContainer makes a container that is on the ingress network, too, and serves nothing.
func (w *world) attachedContainer(n *meshNode, name string) *task {
	tb := w.tb
	tb.Helper()
	t := n.standalone(tb, name)
	w.last++
	b := networkBridge.Addr().As4()
	b[3] = w.last
	t.address = netip.AddrFrom4(b)
	n.Within(tb, func() error {
		return n.overlay.Attach(tb.Context(), overlay.Attachment{
			ID: name, Network: "ingress", Namespace: t.path, Interface: "eth1",
			Addresses: []netip.Prefix{netip.PrefixFrom(t.address, networkBridge.Bits())}, MAC: ipam.MAC(t.address),
		})
	})
	w.tasks = append(w.tasks, t)
	return t
}

func (t *task) wants(ports ...ingress.ContainerPort) ingress.Container {
	return ingress.Container{
		Namespace: t.path, Interface: "eth1", Address: netip.PrefixFrom(t.address, networkBridge.Bits()),
		Gateway: gateway, Subnet: networkBridge, Ports: ports,
	}
}

func (t *task) join(tb testing.TB, ports ...ingress.ContainerPort) {
	tb.Helper()
	t.node.Within(tb, func() error { return t.node.Join(tb.Context(), t.wants(ports...)) })
}

// both is a target of TCP, and the same of UDP.
func both(index int, port uint16) []ingress.ContainerPort {
	return []ingress.ContainerPort{
		{Protocol: network.TCP, Target: port, Index: index}, {Protocol: network.UDP, Target: port, Index: index},
	}
}

// run makes a task of a service that answers at port 80, on TCP and UDP.
func (w *world) run(n *meshNode, name string) *task {
	w.tb.Helper()
	t := w.attachedContainer(n, name)
	t.join(w.tb, both(0, 80)...)
	t.serve(w.tb, 80)
	return t
}

// publish leads a port of all nodes, on TCP and UDP, to the target of tasks.
func (w *world) publish(port uint16, source string, index int, target uint16, tasks ...*task) {
	for _, proto := range []network.IPProtocol{network.TCP, network.UDP} {
		p := ingress.Published{Protocol: proto, Port: port, Service: fmt.Sprintf("service-%d", port), Source: source}
		for _, t := range tasks {
			p.Backends = append(p.Backends, ingress.Backend{Address: t.address, Target: target, Index: index})
		}
		w.published = append(w.published, p)
	}
}

// drain gives a task no new connections; cut takes it away.
func (w *world) drain(t *task) {
	w.change(func(bs []ingress.Backend) []ingress.Backend {
		for i := range bs {
			bs[i].Draining = bs[i].Draining || bs[i].Address == t.address
		}
		return bs
	})
}

func (w *world) cut(t *task) {
	w.change(func(bs []ingress.Backend) []ingress.Backend {
		return slices.DeleteFunc(bs, func(b ingress.Backend) bool { return b.Address == t.address })
	})
}

func (w *world) change(f func([]ingress.Backend) []ingress.Backend) {
	w.tb.Helper()
	w.published = slices.Clone(w.published)
	for i := range w.published {
		w.published[i].Backends = f(slices.Clone(w.published[i].Backends))
	}
	w.set()
}

// serve answers on all addresses with its own name and the client's address, TCP line by line.
func (t *task) serve(tb testing.TB, port int) {
	tb.Helper()
	t.serveAt(tb, fmt.Sprintf(":%d", port))
}

func (t *task) serveAt(tb testing.TB, at string) {
	tb.Helper()
	var l net.Listener
	var u net.PacketConn
	t.Within(tb, func() (err error) {
		if l, err = net.Listen("tcp4", at); err != nil {
			return err
		}
		u, err = net.ListenPacket("udp4", at)
		return err
	})
	var wg sync.WaitGroup
	wg.Go(func() { echoUDP(u, t.name) })
	wg.Go(func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			tb.Cleanup(func() { _ = c.Close() })
			wg.Go(func() { echoTCP(c, t.name) })
		}
	})
	tb.Cleanup(func() {
		_, _ = l.Close(), u.Close()
		wg.Wait()
	})
}

func echoTCP(c net.Conn, name string) {
	defer func() { _ = c.Close() }()
	for s := bufio.NewScanner(c); s.Scan(); {
		if _, err := fmt.Fprintf(c, "%s %s\n", name, c.RemoteAddr()); err != nil {
			return
		}
	}
}

func echoUDP(u net.PacketConn, name string) {
	b := make([]byte, 64<<10)
	for {
		n, from, err := u.ReadFrom(b)
		if err != nil {
			return
		}
		answer := fmt.Sprintf("%s %s\n", name, from)
		if n > len(answer) {
			answer += strings.Repeat("x", n-len(answer)-1) + "\n"
		}
		_, _ = u.WriteTo([]byte(answer), from)
	}
}

const (
	// patience guards against hangs where a reply is expected.
	patience = 30 * time.Second
	// silence is how long a test waits where no reply is expected.
	silence = 250 * time.Millisecond
)

// netns is a network namespace in which a test can run functions.
type netns interface {
	Within(tb testing.TB, f func() error)
}

// dial connects from a namespace, from an address of it if that is valid.
func dial(tb testing.TB, from netns, local netip.AddrPort, proto string, to netip.AddrPort) (net.Conn, error) {
	tb.Helper()
	return dialWithin(tb, from, local, proto, to, patience)
}

func dialWithin(tb testing.TB, from netns, local netip.AddrPort, proto string, to netip.AddrPort, limit time.Duration) (net.Conn, error) {
	tb.Helper()
	var c net.Conn
	var failed error
	from.Within(tb, func() error {
		d := net.Dialer{Timeout: limit}
		if local.IsValid() {
			d.Control = reuse
			d.LocalAddr = net.TCPAddrFromAddrPort(local)
			if proto == "udp" {
				d.LocalAddr = net.UDPAddrFromAddrPort(local)
			}
		}
		c, failed = d.DialContext(tb.Context(), proto, to.String())
		return nil
	})
	return c, failed
}

// ask sends a request over c and returns the name of the server, and the client's address that it saw.
func ask(c net.Conn) (name string, client netip.AddrPort, err error) {
	return askWith(c, "hello\n", patience)
}

func askWith(c net.Conn, question string, limit time.Duration) (name string, client netip.AddrPort, err error) {
	if err = c.SetDeadline(time.Now().Add(limit)); err != nil {
		return "", client, err
	}
	if _, err = c.Write([]byte(question)); err != nil {
		return "", client, err
	}
	line, err := bufio.NewReaderSize(c, 64<<10).ReadString('\n')
	if err != nil {
		return "", client, err
	}
	name, who, _ := strings.Cut(strings.TrimSpace(line), " ")
	client, err = netip.ParseAddrPort(who)
	return name, client, err
}

// get connects and sends a request. It returns the server's name, the client's address that it saw, and the client's own.
func get(tb testing.TB, from netns, proto string, to netip.AddrPort) (name string, seen, own netip.AddrPort, err error) {
	tb.Helper()
	c, err := dial(tb, from, netip.AddrPort{}, proto, to)
	if err != nil {
		return "", seen, own, err
	}
	defer func() { _ = c.Close() }()
	name, seen, err = ask(c)
	return name, seen, netip.MustParseAddrPort(c.LocalAddr().String()), err
}
