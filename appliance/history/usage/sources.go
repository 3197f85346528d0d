package usage

import (
	"context"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/procfs"

	"skep/admin/exporter"
	"skep/admin/problems"
	"skep/exec/containers/stats"
	"skep/net/proxy"
)

const (
	serviceLabel = "com.docker.swarm.service.name"
	// proxyTimeout limits the wait for the proxy's counters.
	proxyTimeout = 3 * time.Second
)

// Sources are the collectors that metrics and status use, too. One that fails leaves its series out of a snapshot.
type Sources struct {
	Containers func() ([]stats.Usage, error)
	// Exited has the last counters of the containers that have exited since the previous snapshot. Without them, a job of
	// a few seconds would never be seen. It may be nil.
	Exited <-chan stats.Usage
	Disks  func() []problems.Disk
	Proxy  func(context.Context) (proxy.Stats, error)
	// IsOwnLink reports whether the node has created a network interface, for its containers.
	IsOwnLink func(name string) bool

	// lastProxy has the proxy's counters in the previous snapshot.
	lastProxy proxy.Stats
	// hasBaseline is set after the first snapshot.
	hasBaseline bool
}

// Read returns a snapshot. It must not be called concurrently.
func (s *Sources) Read(ctx context.Context, now time.Time) Snapshot {
	snap := Snapshot{at: now, readings: map[source]reading{}}
	snap.addMachine()
	snap.addLinks(s.IsOwnLink)
	containers, _ := s.Containers() // a container that cannot be measured is not marked as measured
	// The first snapshot is only the baseline of a sample. Containers that have exited already are left for the second.
	if s.hasBaseline {
		for range len(s.Exited) {
			containers = append(containers, <-s.Exited)
		}
	}
	s.hasBaseline = true
	snap.addContainers(containers)
	for _, d := range s.Disks() {
		if d.Size > 0 {
			used := d.Size - min(d.Free, d.Size)
			snap.readings[source{series: keyOf(kindDisk, d.Path)}] = reading{values: []uint64{used / mebibyte, d.Size / mebibyte}}
		}
	}
	ctx, cancel := context.WithTimeout(ctx, proxyTimeout)
	defer cancel()
	traffic, err := s.Proxy(ctx)
	if err != nil {
		traffic = s.lastProxy // the next snapshot then counts the requests of both
	}
	snap.addRoutes(traffic, traffic.Started.Equal(s.lastProxy.Started))
	s.lastProxy = traffic
	return snap
}

func (s Snapshot) addMachine() {
	host, err := exporter.ReadHost()
	if err != nil {
		return
	}
	millisPerCPU := func(seconds float64) uint64 { return uint64(1000 * seconds / float64(max(host.CPUs, 1))) }
	cpu := host.CPU
	busy := cpu.User + cpu.Nice + cpu.System + cpu.IRQ + cpu.SoftIRQ
	vmstat, _ := os.ReadFile("/proc/vmstat") // without it the I/O is zero
	s.readings[source{series: keyOf(kindNode, "")}] = reading{values: []uint64{
		millisPerCPU(busy), (host.Memory - min(host.MemoryAvailable, host.Memory)) / page, host.Memory / page,
		numberAfter(string(vmstat), "\npgpgout "), numberAfter(string(vmstat), "\npgpgin "), // despite their names, these are in KiB
		0, 0, // addLinks has the network traffic
		millisPerCPU(cpu.Iowait), millisPerCPU(cpu.Steal),
	}}
}

func numberAfter(text, prefix string) uint64 {
	_, rest, _ := strings.Cut(text, prefix)
	digits, _, _ := strings.Cut(rest, "\n")
	n, _ := strconv.ParseUint(digits, 10, 64) // 0 if the line is missing
	return n
}

// addLinks adds the traffic of the machine's network interfaces.
func (s Snapshot) addLinks(isOwn func(string) bool) {
	// /proc/net shows the namespace of the main thread, which may be in a container's at this moment.
	proc, err := procfs.NewFS("/proc/thread-self")
	if err != nil {
		return
	}
	links, _ := proc.NetDev() // after an error there are none
	var physical, virtual []procfs.NetDevLine
	for name, link := range links {
		if name == "lo" || isOwn(name) {
			continue
		}
		if _, err := os.Stat("/sys/class/net/" + name + "/device"); err == nil {
			physical = append(physical, link)
		} else {
			virtual = append(virtual, link)
		}
	}
	// A bond, bridge, VLAN or tunnel would count the packets of its device again. A node in a container has no device.
	counted := physical
	if len(physical) == 0 {
		counted = virtual
	}
	const receivedColumn = 5
	for _, link := range counted {
		values := append(make([]uint64, receivedColumn), link.RxBytes/kibibyte, link.TxBytes/kibibyte)
		s.readings[source{series: keyOf(kindNode, ""), id: link.Name}] = reading{values: values}
	}
}

func (s Snapshot) addContainers(all []stats.Usage) {
	for _, u := range all {
		if !u.Measured {
			continue
		}
		series := keyOf(kindContainer, u.Name)
		if service := u.Labels[serviceLabel]; service != "" {
			series = keyOf(kindService, service)
		}
		id := u.Name + " " + strconv.FormatInt(u.Started.UnixNano(), 10)
		s.readings[source{series, id}] = reading{started: u.Started, values: []uint64{
			uint64(u.CPU.Milliseconds()), u.Memory / page, u.MemoryLimit / page,
			u.Written / kibibyte, u.Read / kibibyte, uint64(u.Throttled.Milliseconds()),
		}}
	}
}

// addRoutes adds the proxy's counters. sameProxy is set if the previous snapshot had those of the same process.
func (s Snapshot) addRoutes(traffic proxy.Stats, sameProxy bool) {
	started := traffic.Started
	if sameProxy {
		started = s.at // a route that the previous snapshot does not have had no requests until then
	}
	for _, r := range traffic.Routes {
		name := r.Service
		if r.Name != "" {
			name += "/" + r.Name
		}
		values := append([]uint64{r.Requests * perRequest, r.Errors * perRequest}, r.Total.Counts[:]...)
		id := strconv.FormatInt(traffic.Started.UnixNano(), 10)
		s.readings[source{keyOf(kindRoute, name), id}] = reading{started: started, values: values}
	}
}
