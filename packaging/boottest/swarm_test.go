package boottest_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

// TestImage_ThreeMachinesAreASwarm has three machines with the image meet by their node
// files alone, updates them while their service answers, and takes the power from one.
// With -short they are not updated. No other test runs meanwhile: they need all processors.
func TestImage_ThreeMachinesAreASwarm(t *testing.T) {
	needsVM(t)
	disk := imageDisk(t, "-cloud")
	o := newOperator(t, port(t))
	o.lines += tool(t, o.dir, o.binary, "os", "key", "key")
	// The machines' own network: frames in packets on this machine's loopback.
	wire := fmt.Sprintf("socket,id=w,mcast=230.0.0.1:%d,localaddr=127.0.0.1", port(t))
	var machines []*bootedMachine
	var apis, webs []int
	boot := func(part string) {
		t.Helper()
		n := len(machines) + 1
		dir, api, web := t.TempDir(), port(t), port(t)
		file := o.save(fmt.Sprintf(`hostname: vm%d
network:
  interfaces:
    - {match: {mac: "52:54:00:00:01:%02d"}, addresses: [10.50.0.%d/24], mtu: 1400}
swarm:
  advertise: 10.50.0.%d
  %s
`, n, n, n, n, part))
		tool(t, "", "cp", file, dir+"/swarm.yaml") // the next machine's takes its place
		machines = append(machines, start(t, dir, fmt.Sprint("vm", n), append(
			ownDisk(t, dir, disk), "-fw_cfg", "name=opt/skep/swarm.yaml,file="+dir+"/swarm.yaml",
			"-netdev", fmt.Sprintf("user,id=u,restrict=on,hostfwd=tcp:127.0.0.1:%d-:2376,hostfwd=tcp:127.0.0.1:%d-:8080", api, web),
			"-device", "virtio-net-pci,netdev=u,romfile=",
			"-netdev", wire, "-device", fmt.Sprintf("virtio-net-pci,netdev=w,romfile=,mac=52:54:00:00:01:%02d", n),
		)...))
		apis, webs = append(apis, api), append(webs, web)
	}
	on := func(n int, args ...string) func(context.Context) (string, error) {
		tool(t, "", o.binary, "--config", o.dir, "credentials", "image", "--host", fmt.Sprint("127.0.0.1:", apis[n]))
		return o.skep(args...)
	}
	boot("init: {}")
	machines[0].until("Ready +Active +Leader", on(0, "node", "ls"))
	token := strings.TrimSpace(machines[0].until("SWMTKN", on(0, "swarm", "join-token", "-q", "manager")))
	for range 2 {
		boot(fmt.Sprintf("join: {token: %s, managers: [10.50.0.1:2377]}", token))
	}
	machines[2].until("(?s)(Reachable.*){2}", on(0, "node", "ls"))
	machines[0].until("(?s)(Ready.*){3}", on(0, "node", "ls"))
	machines[0].until("", on(0, "service", "create", "-d", "--name", "web", "--replicas", "3", "-p", "8080:80", "skep/hello"))
	machines[0].until("3/3", on(0, "service", "ls"))

	if !testing.Short() {
		stop := timeDrains(t, on(0, "node", "ls", "--format", "{{.Hostname}} {{.Availability}}"))
		machines[0].once("(?s)vm1: runs next.*vm2: runs next.*vm3: runs next", on(0, "os", "update", "--all", o.nextUpdate()))
		stop()
	}
	machines[0].until("3/3", on(0, "service", "ls"))
	placed := strings.Fields(machines[0].until("", on(0, "service", "ps", "-f", "desired-state=running", "--format", "{{.Node}}", "web")))
	if len(slices.Compact(placed)) < 2 {
		t.Errorf("one node has all tasks:\n%s", machines[0].until("", on(0, "service", "ps", "--no-trunc", "web")))
	}

	machines[0].until(`PROBLEMS\s+none`, on(0, "status"))
	machines[0].cutPower()
	machines[1].until("vm1 +Down", on(1, "node", "ls"))
	machines[1].until("node vm1 is down", on(1, "status"))
	machines[1].until("3/3", on(1, "service", "ls"))
	for n := 1; n < 3; n++ {
		machines[n].until("hostname: ", page(webs[n]))
	}
	for _, m := range machines[1:] {
		m.powerOff()
	}
}

// timeDrains logs how long each node is drained, as far as the manager that is asked
// runs. It ends when what it returns is called.
func timeDrains(t *testing.T, list func(context.Context) (string, error)) (stop func()) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		since := map[string]time.Time{}
		for ctx.Err() == nil {
			out, _ := list(ctx)
			for line := range strings.Lines(out) {
				name, availability, _ := strings.Cut(strings.TrimSpace(line), " ")
				switch began, drained := since[name]; {
				case availability == "Drain" && !drained:
					since[name] = time.Now()
				case availability == "Active" && drained:
					t.Logf("%s was drained for %v", name, time.Since(began).Round(time.Second))
					delete(since, name)
				}
			}
			select {
			case <-ctx.Done():
			case <-time.After(time.Second / 2):
			}
		}
	}()
	return func() { cancel(); <-ended }
}
