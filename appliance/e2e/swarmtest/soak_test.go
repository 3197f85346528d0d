package swarmtest

import (
	"flag"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"skep/appliance/e2e/nodetest"
)

var soakChanges = flag.Int("soak", 50, "how many changes of tasks TestSoak makes after its first round")

// soakLimits are how much a node at rest may have grown between the first round and the last.
// The heap has caches of a fixed size to fill: the change log, events and Raft's entries.
// Kernel objects are what [nodetest.Node.Leftovers] finds.
func soakLimits() map[string]int {
	return map[string]int{"heap in MB": 32, "goroutines": 30, "descriptors": 20, "files": 20, "kernel objects": 0}
}

// TestSoak repeats rounds of overlays, crash loops, updates, joins and leaves on five nodes.
// Each round ends with a swarm that runs nothing.
func TestSoak(t *testing.T) {
	t.Parallel()
	s := nodetest.NewSwarm(t, nodeBinary(t), dockerCLI(t))
	s.Form(t, "m1", "m2", "m3", "w1", "w2")
	for _, n := range s.Nodes() {
		n.CLI(t, s.Docker).LoadBusybox()
	}
	soakRound(t, s)
	first := map[string]map[string]int{}
	for _, n := range s.Nodes() {
		first[n.Name] = usageOf(t, n)
	}
	changes := 0
	for changes < *soakChanges {
		changes += soakRound(t, s)
	}
	for _, n := range s.Nodes() {
		var last map[string]int
		within := nodetest.Eventually(func() bool {
			last = usageOf(t, n)
			for what, limit := range soakLimits() {
				if last[what]-first[n.Name][what] > limit {
					return false
				}
			}
			return true
		})
		t.Logf("%s: %v at first, %v after %d changes", n.Name, first[n.Name], last, changes)
		if !within {
			t.Errorf("%s has grown by more than %v", n.Name, soakLimits())
		}
	}
}

// soakRound returns how many changes of tasks it has seen. Those between two looks count as one.
func soakRound(t *testing.T, s *nodetest.Swarm) int {
	t.Helper()
	m1, w2 := s.Node(t, "m1"), s.Node(t, "w2").CLI(t, s.Docker)
	docker, seen := m1.CLI(t, s.Docker), map[string]bool{}
	await := func(what string, count int) {
		eventually(t, what, func() bool {
			out, _ := docker.Try("service", "ps", "--format", `{{.ID}} {{.DesiredState}} {{index (split .CurrentState " ") 0}}`, "web", "crash")
			for line := range strings.Lines(out) {
				seen[line] = true
			}
			return strings.Count(out, what) >= count
		})
	}
	docker.Run("network", "create", "-d", "overlay", "net")
	create := []string{"service", "create", "-d", "--no-resolve-image", "--network", "net", "--stop-grace-period", "1ms"}
	docker.Run(append(create, "--name", "web", "--replicas", "10", "-p", "8080:80", "busybox", "httpd", "-f", "-p", "80")...)
	docker.Run(append(create, "--name", "crash", "--replicas", "3", "--restart-delay", "500ms", "busybox", "false")...)
	await("Running Running", 10)
	docker.Run("service", "update", "-d", "--no-resolve-image", "--force", "--update-parallelism", "0", "web")
	await("Shutdown Shutdown", 10)
	await("Running Running", 10)
	await("Failed", 3)
	docker.Run("service", "rm", "web", "crash")
	eventually(t, "the network is removed", func() bool {
		_, err := docker.Try("network", "rm", "net")
		return err == nil
	})
	w2.Run("swarm", "leave")
	docker.Run("node", "rm", "--force", "w2")
	w2.Run("swarm", "join", "--token", strings.TrimSpace(docker.Run("swarm", "join-token", "-q", "worker")), m1.Addr.String()+":2377")
	for _, n := range s.Nodes() {
		cli := n.CLI(t, s.Docker)
		eventually(t, n.Name+" has no containers", func() bool { return cli.Run("ps", "-aq") == "" })
	}
	return len(seen)
}

// usageOf measures what soakLimits names.
func usageOf(t *testing.T, n *nodetest.Node) map[string]int {
	t.Helper()
	client := n.API()
	defer client.CloseIdleConnections()
	resp, err := client.Get("http://skep/metrics")
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	metrics, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	metric := func(name string) int {
		_, rest, _ := strings.Cut(string(metrics), "\n"+name+" ")
		text, _, _ := strings.Cut(rest, "\n")
		v, err := strconv.ParseFloat(text, 64)
		if err != nil {
			t.Fatalf("metric %s: %v", name, err)
		}
		return int(v)
	}
	descriptors, err := os.ReadDir(fmt.Sprintf("/proc/%d/fd", n.PID()))
	if err != nil {
		t.Fatal(err)
	}
	files := 0
	// Through the node's root, where the run directory is mounted.
	_ = filepath.WalkDir(fmt.Sprintf("/proc/%d/root%s", n.PID(), n.Path("data")), func(string, fs.DirEntry, error) error {
		files++
		return nil
	})
	return map[string]int{
		"heap in MB": metric("go_memstats_next_gc_bytes") / 2e6, // the collector runs at twice the live heap
		"goroutines": metric("go_goroutines"), "descriptors": len(descriptors), "files": files, "kernel objects": len(n.Leftovers()),
	}
}
