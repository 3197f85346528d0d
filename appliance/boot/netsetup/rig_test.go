package netsetup

import (
	"context"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"skep/admin/config"
	"skep/net/link/linktest"
	"skep/net/link/vmtest"
	"skep/store/needs"
)

func TestMain(m *testing.M) { vmtest.Main(m, linktest.Main) }

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// eventually waits until get returns want.
func eventually(t *testing.T, want string, get func() string) {
	t.Helper()
	tick, end := time.Tick(20*time.Millisecond), time.After(time.Minute)
	for got := get(); got != want; got = get() {
		select {
		case <-tick:
		case <-end:
			t.Fatalf("got %q, want %q", got, want)
		}
	}
}

// rig is a Network that runs, with its problems.
type rig struct {
	*Network
	mu       sync.Mutex
	reported map[string]string
}

func start(t *testing.T, interfaces string, cards ...Card) *rig {
	t.Helper()
	r := &rig{reported: map[string]string{}}
	r.Network = New(Config{
		Cards: func() []Card { return cards }, ResolvConf: filepath.Join(t.TempDir(), "resolv.conf"), Log: t.Logf,
		Problem: func(part, text string) {
			r.mu.Lock()
			defer r.mu.Unlock()
			r.reported[part] = text
			maps.DeleteFunc(r.reported, func(_, text string) bool { return text == "" })
		},
	})
	r.set(t, interfaces)
	var running sync.WaitGroup
	running.Go(func() {
		if err := r.Run(t.Context()); err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(running.Wait)
	return r
}

func (r *rig) set(t *testing.T, interfaces string) {
	t.Helper()
	c, err := config.Parse([]byte("network: {interfaces: ["+interfaces+"]}"), "test")
	check(t, err)
	r.Set(c.Network, "mgr1")
}

func (r *rig) await(t *testing.T) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	check(t, r.Await(ctx))
}

func (r *rig) shown() string { return strings.Join(r.Addresses(), ", ") }

func (r *rig) resolvText() string {
	text, _ := os.ReadFile(r.cfg.ResolvConf)
	return string(text)
}

func (r *rig) problemText() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return strings.TrimSuffix(strings.TrimPrefix(fmt.Sprint(r.reported), "map["), "]")
}

// leaseOf returns a client of a device, and its lease.
func (r *rig) leaseOf(name string, s source) (client, *lease) {
	r.Network.mu.Lock()
	defer r.Network.mu.Unlock()
	return client{r.Network, r.devices[name], s}, r.devices[name].leases[s]
}

// cable makes a card and its far end, NAMEfar, which is down.
func cable(t *testing.T, name string) (Card, netlink.Link) {
	t.Helper()
	attrs := netlink.NewLinkAttrs()
	attrs.Name = name
	check(t, netlink.LinkAdd(&netlink.Veth{LinkAttrs: attrs, PeerName: name + "far"}))
	near, err := netlink.LinkByName(name)
	check(t, err)
	t.Cleanup(func() { _ = netlink.LinkDel(near) })
	far, err := netlink.LinkByName(name + "far")
	check(t, err)
	return Card{name, near.Attrs().HardwareAddr.String()}, far
}

// plugged makes a card with a carrier.
func plugged(t *testing.T, name string) Card {
	t.Helper()
	card, far := cable(t, name)
	check(t, netlink.LinkSetUp(far))
	return card
}

// server is another machine at the far end of a card.
type server struct {
	*linktest.Host
	device string
}

var newHost sync.Mutex

// served makes a card and a server with the given addresses.
func served(t *testing.T, name string, addresses ...string) (Card, server) {
	t.Helper()
	needs.Root(t)
	newHost.Lock()
	defer newHost.Unlock()
	card, far := cable(t, name)
	s := server{linktest.NewHost(t), name + "far"}
	check(t, os.WriteFile("/proc/sys/net/ipv6/conf/"+name+"/accept_dad", []byte("0"), 0))
	check(t, os.WriteFile("/proc/sys/net/ipv6/conf/"+name+"/accept_ra", []byte("2"), 0))
	ns, err := os.Open(s.Path)
	check(t, err)
	defer func() { _ = ns.Close() }()
	check(t, netlink.LinkSetNsFd(far, int(ns.Fd())))
	s.Within(t, func() error { return os.WriteFile("/proc/sys/net/ipv6/conf/"+s.device+"/accept_dad", []byte("0"), 0) })
	s.ip(t, "link", "set", "up")
	for _, a := range addresses {
		s.ip(t, "address", "add", a)
	}
	return card, s
}

func (s server) ip(t *testing.T, args ...string) {
	t.Helper()
	s.Within(t, exec.CommandContext(t.Context(), needs.Program(t, "ip"), append(args, "dev", s.device)...).Run)
}

// dnsmasq runs until the test ends or stop is called.
func (s server) dnsmasq(t *testing.T, args ...string) (log func() string, stop func()) {
	t.Helper()
	out, err := os.Create(filepath.Join(t.TempDir(), "log"))
	check(t, err)
	cmd := exec.CommandContext(t.Context(), needs.Program(t, "dnsmasq"), append(args,
		"--no-daemon", "--conf-file=/dev/null", "--port=0", "--no-ping", "--leasefile-ro", "--interface="+s.device)...)
	cmd.Stderr = out
	s.Within(t, cmd.Start)
	log = func() string {
		text, _ := os.ReadFile(out.Name())
		return string(text)
	}
	stop = sync.OnceFunc(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
		_ = out.Close()
		if t.Failed() {
			t.Log(log())
		}
	})
	t.Cleanup(stop)
	eventually(t, "true", func() string { return fmt.Sprint(strings.Contains(log(), "started")) })
	return log, stop
}

// kernel describes what the kernel has for a device, but for IPv6's link-local settings.
func kernel(t *testing.T, name string) string {
	t.Helper()
	link, err := netlink.LinkByName(name)
	if err != nil {
		return "absent"
	}
	var all []string
	addresses, err := listAddresses(link)
	check(t, err)
	for _, a := range addresses {
		if a.IP.IsGlobalUnicast() {
			all = append(all, a.IPNet.String())
		}
	}
	routes, _ := netlink.RouteList(link, netlink.FAMILY_ALL)
	for _, r := range routes {
		if r.Protocol == 16 {
			all = append(all, fmt.Sprintf("to %s via %s", r.Dst, r.Gw))
		}
	}
	if master, err := netlink.LinkByIndex(link.Attrs().MasterIndex); link.Attrs().MasterIndex != 0 && err == nil {
		all = append(all, "in "+master.Attrs().Name)
	}
	slices.Sort(all)
	return strings.Join(append(all, fmt.Sprint("mtu ", link.Attrs().MTU)), ", ")
}

func expect(t *testing.T, got, want string) {
	t.Helper()
	if got != want {
		t.Errorf("got  %q\nwant %q", got, want)
	}
}
