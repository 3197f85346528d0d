// Package porttest types docs/firewall.md on rented machines, and compares the open ports that
// "skep status" lists with those that a stranger finds.
package porttest

import (
	"encoding/json"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"skep/admin/api"
	"skep/appliance/e2e/nodetest"
	"skep/appliance/e2e/nodetest/pagetest"
	"skep/store/needs"
)

type rig struct {
	*nodetest.Swarm
	t                 *testing.T
	binary            string
	manager, stranger *nodetest.Node
	nodes             []*nodetest.Node
	page              *pagetest.Page
}

func newRig(t *testing.T, rental nodetest.Rental) *rig {
	t.Helper()
	needs.Root(t)
	needs.Long(t)
	r := &rig{t: t, binary: nodetest.Binary(t)}
	r.Swarm = nodetest.NewSwarm(t, r.binary, r.binary)
	r.Rent(t, rental)
	r.Form(t, "m1")
	r.manager = r.Node(t, "m1")
	r.nodes = []*nodetest.Node{r.manager}
	r.manager.CLI(t, r.binary).LoadBusybox()
	r.stranger = r.AddStranger(t, "stranger")
	r.stranger.Shell(t, "echo hello >index.html; busybox httpd -p 80")
	r.page = pagetest.Open(t, "firewall.md", r.stranger, r.binary, r.binary)
	r.run("skep tag busybox " + image)
	return r
}

func (r *rig) run(command string) string {
	r.t.Helper()
	return r.page.Shell(r.manager, command)
}

// server is the image and the command of a container that answers at a port.
func server(port int) string { return fmt.Sprint(" "+image+" httpd -f -p ", port) }

// image names a registry that refuses connections, so that no task waits for a pull.
const image = "127.0.0.1:5000/app:1"

const create = "skep service create -qd --init --no-resolve-image "

// typeNext types the page's next commands on the manager's machine, each after a prefix.
func (r *rig) typeNext(count int, part, prefix string) {
	r.t.Helper()
	for range count {
		r.manager.Shell(r.t, prefix+strings.ReplaceAll(r.page.Take(part), "sk0a1b2c", "sk"+r.manager.Scope()))
	}
}

func (r *rig) ports() api.Ports {
	r.t.Helper()
	var status struct{ Ports api.Ports }
	if err := json.Unmarshal([]byte(r.manager.CLI(r.t, r.binary).Run("status", "--format", "json")), &status); err != nil {
		r.t.Fatal(err)
	}
	return status.Ports
}

// listed returns the ports that status shows as open to anyone, at the addresses that a stranger uses.
func (r *rig) listed(protocol string) (all []netip.AddrPort) {
	for _, p := range r.ports().Open {
		isSilent := p.Name() == "7946/udp" // gossip answers only those who have its key
		if p.Protocol != protocol || isSilent || p.Reach != api.ReachAnyone {
			continue
		}
		if p.Private {
			p.Addresses = []string{r.Node(r.t, p.Nodes[0]).Public().String()}
		}
		for port := p.Port; port <= max(p.Port, p.Last); port++ {
			for _, a := range p.Addresses {
				all = append(all, netip.AddrPortFrom(netip.MustParseAddr(a), port))
			}
		}
	}
	slices.SortFunc(all, netip.AddrPort.Compare)
	return all
}

func (r *rig) answers(protocol string, at netip.AddrPort) bool {
	return r.stranger.DoInNetwork(func() error {
		c, err := net.DialTimeout(protocol, at.String(), time.Second/2)
		if err != nil {
			return err
		}
		defer c.Close()
		if protocol == "udp" {
			_ = c.SetDeadline(time.Now().Add(time.Second / 2))
			fmt.Fprint(c, "?")
			_, err = c.Read(make([]byte, 1))
		}
		return err
	}) == nil
}

// found returns the ports of Skep and of these tests at which the stranger gets an answer.
func (r *rig) found(protocol string) (all []netip.AddrPort) {
	var mu sync.Mutex
	var dialing sync.WaitGroup
	for _, n := range r.nodes {
		for _, a := range []netip.Addr{n.Public(), n.Public6()} {
			for _, port := range []uint16{22, 80, 443, 2376, 2377, 4789, 5432, 7946, 8080, 8082, 8084, 8086, 8088, 8089, 30000} {
				dialing.Go(func() {
					if at := netip.AddrPortFrom(a, port); r.answers(protocol, at) {
						mu.Lock()
						defer mu.Unlock()
						all = append(all, at)
					}
				})
			}
		}
	}
	dialing.Wait()
	slices.SortFunc(all, netip.AddrPort.Compare)
	return all
}

func (r *rig) awaitOpen(want ...uint16) {
	r.t.Helper()
	r.await("tcp", want...)
}

// await waits until status and the stranger agree at each address, and the ports are the wanted ones.
func (r *rig) await(protocol string, want ...uint16) {
	r.t.Helper()
	var listed, found []netip.AddrPort
	if !nodetest.Eventually(func() bool {
		listed, found = r.listed(protocol), r.found(protocol)
		var numbers []uint16
		for _, at := range found {
			numbers = append(numbers, at.Port())
		}
		slices.Sort(numbers)
		return slices.Equal(listed, found) && slices.Equal(slices.Compact(numbers), want)
	}) {
		r.t.Fatalf("want the %s ports %v\nlisted %v\nfound  %v\n%s", protocol, want, listed, found, r.run("skep status"))
	}
}

// reachOut checks that a container on each network gets an answer from the internet.
func (r *rig) reachOut(networks ...string) {
	r.t.Helper()
	for _, network := range networks {
		r.page.Find(r.run(fmt.Sprintf("skep run --rm --network %s busybox wget -qO- http://%s/", network, r.stranger.Public())), "(hello)")
	}
}

// echo answers datagrams, which busybox cannot, at a port of a container, or of the machine if name is empty.
func (r *rig) echo(name string, port int) {
	r.t.Helper()
	within := r.manager.DoInNetwork
	if name != "" {
		within = func(f func() error) error {
			return r.manager.DoInside(strings.TrimSpace(r.run("skep ps -q -f name="+name)), f)
		}
	}
	var socket net.PacketConn
	if err := within(func() (err error) {
		socket, err = net.ListenPacket("udp", fmt.Sprint(":", port))
		return err
	}); err != nil {
		r.t.Fatal(err)
	}
	r.t.Cleanup(func() { _ = socket.Close() })
	go func() {
		for data := make([]byte, 1); ; {
			_, from, err := socket.ReadFrom(data)
			if err != nil {
				return
			}
			_, _ = socket.WriteTo(data, from)
		}
	}()
}

// open pastes the commands that status shows for some closed ports, after a prefix.
func (r *rig) open(prefix string, names ...string) {
	r.t.Helper()
	named := func(p api.Port) bool { return slices.Contains(names, p.Name()) }
	for _, p := range r.ports().Closed {
		if named(p) {
			r.manager.Shell(r.t, prefix+p.Hint)
		}
	}
	if closed := r.ports().Closed; slices.ContainsFunc(closed, named) {
		r.t.Fatalf("some of %s are still closed: %v", names, closed)
	}
}
