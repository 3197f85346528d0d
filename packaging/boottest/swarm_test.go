package boottest_test

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

// TestImage_ThreeMachinesAreASwarm starts three machines from one unchanged qcow2, and configures
// them by cloud-init drives alone. One gets a wrong address and takes it back; all are updated while
// they have a service. The swarm has autolock. The first machine has an encrypted disk, so it needs no
// operator after its update and after a power cut. Without -short it also has Secure Boot, and passes
// the update on. No other test runs meanwhile: they need all processors.
func TestImage_ThreeMachinesAreASwarm(t *testing.T) {
	needsVM(t)
	r := newRack(t)
	starts := firmwares[2]
	if testing.Short() {
		starts = firmwares[0]
	}
	vm1 := r.add("encryption: tpm\nunlock: tpm\nswarm: {advertise: eth1, init: {}}\n", starts.arguments(t)...)
	vm1.tpm = t.TempDir()
	vm1.start("vm1")
	vm1.until("Ready +Active +Leader", vm1.skep("node", "ls"))
	token := strings.TrimSpace(vm1.until("SWMTKN", vm1.skep("swarm", "join-token", "-q", "manager")))
	joining := fmt.Sprintf("swarm: {advertise: eth1, join: {token: %s, managers: [10.50.0.1:2377]}}\n", token)
	agent := t.TempDir() + "/agent"
	vm2, vm3 := r.add(joining, guestAgent(agent)...), r.add(joining)
	vm2.start("vm2")
	vm3.start("vm3")
	vm3.until("(?s)vm1 +Ready.*vm2 +Ready +Active +Reachable.*vm3 +Ready +Active +Reachable", vm1.skep("node", "ls"))
	vm1.once("", vm1.skep("service", "create", "-d", "--name", "web", "--replicas", "3", "-p", "8080:80", "skep/hello"))
	vm2.until(`"10\.50\.0\.2"`, askAgent(agent, "guest-network-get-interfaces"))
	vm1.until("skep os recovery-key", vm1.skep("status"))
	recoveryKey := strings.TrimSpace(vm1.until(`^([a-z2-7]{4}-){7}`, vm1.skep("os", "recovery-key")))
	vm1.until("3/3", vm1.skep("service", "ls"))

	takesAWrongAddressBack(t, vm3)

	vm1.once("SWMKEY", vm1.skep("swarm", "update", "--autolock"))
	vm1.until("saved the unlock key", vm1.skep("os", "logs"))
	vm1.well(vm1.skep("status"))
	updateAll(t, r, vm1.until("SWMKEY", vm1.skep("swarm", "unlock-key", "-q")))
	vm1.until("3/3", vm1.skep("service", "ls"))
	placed := strings.Fields(vm1.until("", vm1.skep("service", "ps", "-f", "desired-state=running", "--format", "{{.Node}}", "web")))
	if len(slices.Compact(placed)) < 2 {
		t.Errorf("one node has all tasks:\n%s", vm1.until("", vm1.skep("service", "ps", "--no-trunc", "web")))
	}

	vm1.well(vm1.skep("status"))
	vm1.cutPower()
	vm2.until("vm1 +Down", vm2.skep("node", "ls"))
	vm2.until("node vm1 is down", vm2.skep("status"))
	opensWithCryptsetup(t, vm1.disk, recoveryKey)
	vm1.start("vm1-again")
	vm2.until("3/3", vm2.skep("service", "ls"))
	vm2.until("vm1 +Ready +Active +(Reachable|Leader)", vm2.skep("node", "ls"))
	for _, m := range r.machines {
		m.until("hostname: ", page(m.web))
	}
	for _, m := range r.machines {
		m.powerOff()
	}
}

// updateAll updates the machines through the first one, and unlocks the others when they have restarted.
func updateAll(t *testing.T, r *rack, key string) {
	t.Helper()
	first, locked := r.machines[0], slices.Clone(r.machines[1:])
	file := r.nextUpdate()
	if testing.Short() { // TLS and further requests slow the machines down
		file = "http://10.0.2.100/" + filepath.Base(file)
		// The command line reads the manifest, too. Its request must stay on loopback.
		t.Setenv("HTTP_PROXY", r.web.URL)
		t.Setenv("NO_PROXY", "localhost")
	} else {
		defer timeDrains(t, first.skep("node", "ls", "--format", "{{.Hostname}} {{.Availability}}"))()
	}
	update, ended := first.skep("os", "update", "--all", file), make(chan struct{})
	ctx, cancel := context.WithTimeout(t.Context(), 3*bootTime)
	defer cancel()
	var said string
	var err error
	go func() { // until ctx ends
		defer close(ended)
		said, err = update(ctx)
	}()
	for {
		select {
		case <-ended:
			if err != nil || strings.Count(said, ": runs next") != len(r.machines) || len(locked) > 0 {
				t.Fatalf("the update ended with %v, and %d machines have not restarted:\n%s", err, len(locked), said)
			}
			return
		case <-time.After(time.Second):
		}
		if i := slices.IndexFunc(locked, func(m *racked) bool { return m.started() > 1 }); i >= 0 {
			locked[i].until("^locked", locked[i].skep("info", "--format", "{{.Swarm.LocalNodeState}}"))
			locked[i].once("", locked[i].typing(key, "swarm", "unlock"))
			locked = slices.Delete(locked, i, i+1)
		}
	}
}

// takesAWrongAddressBack moves the card by which the operator reaches a machine to another network.
func takesAWrongAddressBack(t *testing.T, m *racked) {
	t.Helper()
	tasks := m.until(".", m.skep("ps", "-q"))
	patch := fmt.Sprintf(`network:
  interfaces:
    - {match: {name: eth0}, addresses: [192.0.2.9/24]}
    - {match: {name: eth1}, addresses: [10.50.0.%d/24], mtu: 1400}
`, m.number)
	m.once("no network interface eth7; it has eth0", failing(m.typing(strings.Replace(patch, "eth0", "eth7", 1), "node-file", "apply", "--patch", "-")))
	m.once(`(?s)\+.*192\.0\.2\.9.*rolled the change back: it was not confirmed`, failing(m.typing(patch, "node-file", "apply", "--patch", "--trial", "20s", "-")))
	if file := m.until("join:", m.skep("node-file", "get")); strings.Contains(file, "192.0.2.9") || strings.Contains(file, "SWMTKN-1-") {
		t.Errorf("the node file has the wrong address, or shows the token:\n%s", file)
	}
	m.once("^"+tasks+"$", m.skep("ps", "-q"))
	m.once("The change is confirmed", m.typing("swarm: {labels: {rack: b}}", "node-file", "apply", "--patch", "-"))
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
