package swarmtest

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/moby/moby/api/types/swarm"
	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"skep/appliance/e2e/nodetest"
	"skep/net/endpoint"
)

// BenchmarkEndpointProgrammed is the time from the creation of a task on the manager until the
// kernel of each of 50 real workers reports the forwarding entry that leads to it.
func BenchmarkEndpointProgrammed(b *testing.B) {
	const workers = 50
	names := []string{"m1"}
	for i := range workers {
		names = append(names, fmt.Sprint("w", i+1))
	}
	s := nodetest.NewSwarm(b, nodeBinary(b), dockerCLI(b))
	s.Form(b, names...)
	manager := s.Nodes()[0]
	docker := manager.CLI(b, s.Docker)
	network := strings.TrimSpace(docker.Run("network", "create", "-d", "overlay", "--subnet", "10.60.0.0/16", "front"))
	docker.Run("service", "create", "-q", "--mode", "global", "--network", "front", "--update-monitor", "1s", "skep/hello")
	entries := &forwardingEntries{seen: map[string]map[string]time.Time{}}
	for _, n := range s.Nodes()[1:] {
		entries.watch(b, n, network)
	}

	var took []time.Duration
	for i := 0; b.Loop(); i++ {
		service := fmt.Sprint("new", i)
		docker.Run("service", "create", "-d", "--name", service, "--network", "front", "--constraint", "node.role==manager", "skep/hello")
		task := runningTaskOf(b, manager, service)
		mac := endpoint.OverlayMAC([]netip.Addr{task.NetworksAttachments[0].Addresses[0].Addr()}).String()
		every(b, func() bool { return len(entries.times(mac)) == workers })
		for _, at := range entries.times(mac) {
			took = append(took, at.Sub(task.CreatedAt))
		}
	}
	slices.Sort(took)
	b.ReportMetric(took[len(took)/2].Seconds()*1000, "p50-ms")
	b.ReportMetric(took[len(took)*99/100].Seconds()*1000, "p99-ms")
}

func runningTaskOf(b *testing.B, manager *nodetest.Node, service string) swarm.Task {
	b.Helper()
	var tasks []swarm.Task
	every(b, func() bool {
		err := ask(manager, `/tasks?filters={"service":["`+service+`"]}`, &tasks)
		return err == nil && len(tasks) == 1 && tasks[0].Status.State == swarm.TaskStateRunning
	})
	return tasks[0]
}

// forwardingEntries records when the kernels of nodes first reported an entry for a MAC address.
type forwardingEntries struct {
	mu   sync.Mutex
	seen map[string]map[string]time.Time // by MAC address, then by node
}

// watch listens to the namespace of an overlay network on a node until the benchmark ends.
func (f *forwardingEntries) watch(b *testing.B, n *nodetest.Node, network string) {
	b.Helper()
	var ns netns.NsHandle
	noError(b, n.Do(func() (err error) {
		ns, err = netns.GetFromPath(n.Path("data", "run", "overlay", "netns", network[:12]))
		return err
	}))
	defer ns.Close()
	updates := make(chan netlink.NeighUpdate, 64)
	noError(b, netlink.NeighSubscribeAt(ns, updates, b.Context().Done()))
	go func() {
		for u := range updates {
			if u.Type == unix.RTM_NEWNEIGH && u.Family == unix.AF_BRIDGE && u.IP != nil {
				f.note(u.HardwareAddr.String(), n.Name)
			}
		}
	}()
}

func (f *forwardingEntries) note(mac, node string) {
	now := time.Now()
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.seen[mac] == nil {
		f.seen[mac] = map[string]time.Time{}
	}
	if _, known := f.seen[mac][node]; !known {
		f.seen[mac][node] = now
	}
}

func (f *forwardingEntries) times(mac string) (all []time.Time) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, at := range f.seen[mac] {
		all = append(all, at)
	}
	return all
}
