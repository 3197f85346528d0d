package boottest_test

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"
)

// TestImage_ThreeMachinesAreASwarm starts three machines from one unchanged qcow2, and configures
// them by cloud-init drives alone. One gets a wrong address and takes it back; all are updated while
// their service answers. The first has Secure Boot and an encrypted disk: it loses its power, and
// comes back alone although the swarm has autolock. No other test runs meanwhile: they need all
// processors.
func TestImage_ThreeMachinesAreASwarm(t *testing.T) {
	needsVM(t)
	r := newRack(t)
	vm1 := r.add("encryption: tpm\nunlock: tpm\nswarm: {advertise: eth1, init: {}}\n", firmwares[2].arguments(t)...)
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
	vm1.until("", vm1.skep("service", "create", "-d", "--name", "web", "--replicas", "3", "-p", "8080:80", "skep/hello"))
	vm2.until(`"10\.50\.0\.2"`, askAgent(agent, "guest-network-get-interfaces"))
	vm1.until("skep os recovery-key", vm1.skep("status"))
	recoveryKey := strings.TrimSpace(vm1.until(`^([a-z2-7]{4}-){7}`, vm1.skep("os", "recovery-key")))
	vm1.until("3/3", vm1.skep("service", "ls"))

	takesAWrongAddressBack(t, vm3)

	vm1.until(`PROBLEMS\s+none`, vm1.skep("status"))
	stop := timeDrains(t, vm1.skep("node", "ls", "--format", "{{.Hostname}} {{.Availability}}"))
	vm1.once(`(?s)(vm\d: runs next.*){3}`, vm1.skep("os", "update", "--all", r.nextUpdate()))
	stop()
	vm1.until("3/3", vm1.skep("service", "ls"))
	placed := strings.Fields(vm1.until("", vm1.skep("service", "ps", "-f", "desired-state=running", "--format", "{{.Node}}", "web")))
	if len(slices.Compact(placed)) < 2 {
		t.Errorf("one node has all tasks:\n%s", vm1.until("", vm1.skep("service", "ps", "--no-trunc", "web")))
	}

	vm1.once("SWMKEY", vm1.skep("swarm", "update", "--autolock"))
	vm1.until("kept the unlock key", vm1.skep("os", "logs"))
	vm1.until(`PROBLEMS\s+none`, vm1.skep("status"))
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

// takesAWrongAddressBack moves the card by which the operator reaches a machine to another network.
func takesAWrongAddressBack(t *testing.T, m *racked) {
	t.Helper()
	tasks := m.until(".", m.skep("ps", "-q"))
	patch := fmt.Sprintf(`network:
  interfaces:
    - {match: {name: eth0}, addresses: [192.0.2.9/24]}
    - {match: {name: eth1}, addresses: [10.50.0.%d/24], mtu: 1400}
`, m.number)
	m.once("no card eth7; it has eth0", failing(m.typing(strings.Replace(patch, "eth0", "eth7", 1), "node-file", "apply", "--patch", "-")))
	m.once(`(?s)\+.*192\.0\.2\.9.*took the change back: nobody confirmed`, failing(m.typing(patch, "node-file", "apply", "--patch", "--trial", "20s", "-")))
	if file := m.until("join:", m.skep("node-file", "get")); strings.Contains(file, "192.0.2.9") || strings.Contains(file, "SWMTKN-1-") {
		t.Errorf("the node file has the wrong address, or shows the token:\n%s", file)
	}
	m.once("^"+tasks+"$", m.skep("ps", "-q"))
	m.once("The change is kept", m.typing("swarm: {labels: {rack: b}}", "node-file", "apply", "--patch", "-"))
}

// rack is machines with two cards each: one for their operator, and one for each other.
type rack struct {
	operator
	qcow2, wire string
	machines    []*racked
}

// racked is a machine of a rack. It can be started again.
type racked struct {
	*bootedMachine
	operator    operator
	number, web int
	disk        string
	// tpm is the directory with the state of its TPM, if it has one.
	tpm  string
	args []string
}

func newRack(t *testing.T) *rack {
	t.Helper()
	r := &rack{operator: newOperator(t, port(t)), qcow2: imageFile(t, ".qcow2", "-cloud")}
	r.lines += tool(t, r.dir, r.binary, "os", "key", "key")
	// Frames in packets on this machine's loopback.
	r.wire = fmt.Sprintf("socket,id=w,mcast=230.0.0.1:%d,localaddr=127.0.0.1", port(t))
	return r
}

// add makes a machine whose cloud-init drive has a node file, its name, and its addresses.
func (r *rack) add(userData string, args ...string) *racked {
	t := r.t
	t.Helper()
	n, dir, api := len(r.machines)+1, t.TempDir(), port(t)
	m := &racked{operator: r.operator, number: n, web: port(t), disk: dir + "/disk"}
	// Its context knows only this machine, so that no other one answers for it.
	m.operator.dir = dir + "/operator"
	tool(t, "", "cp", "-r", r.dir, m.operator.dir)
	tool(t, "", r.binary, "--config", m.operator.dir, "credentials", "image", "--host", fmt.Sprint("127.0.0.1:", api))
	for name, text := range map[string]string{
		"user-data": userData + r.lines,
		"meta-data": fmt.Sprintf("instance-id: i-%d\nlocal-hostname: vm%[1]d\n", n),
		"network-config": fmt.Sprintf(`version: 2
ethernets:
  outer: {match: {macaddress: "52:54:00:00:00:%02d"}, dhcp4: true}
  inner: {match: {macaddress: "52:54:00:00:01:%02[1]d"}, addresses: [10.50.0.%[1]d/24], mtu: 1400}
`, n),
	} {
		if err := os.WriteFile(dir+"/"+name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	tool(t, dir, "genisoimage", "-quiet", "-R", "-V", "cidata", "-o", "drive.iso", "user-data", "meta-data", "network-config")
	tool(t, "", "qemu-img", "create", "-q", "-f", "qcow2", "-b", r.qcow2, "-F", "qcow2", m.disk)
	m.args = append(args,
		"-drive", "if=none,id=d,format=qcow2,file="+m.disk, "-device", "virtio-blk-pci,drive=d,bootindex=0",
		"-drive", "if=none,id=c,media=cdrom,format=raw,readonly=on,file="+dir+"/drive.iso", "-device", "virtio-scsi-pci", "-device", "scsi-cd,drive=c",
		"-netdev", fmt.Sprintf("user,id=u,restrict=on,hostfwd=tcp:127.0.0.1:%d-:2376,hostfwd=tcp:127.0.0.1:%d-:8080", api, m.web),
		"-device", fmt.Sprintf("virtio-net-pci,netdev=u,romfile=,mac=52:54:00:00:00:%02d", n),
		"-netdev", r.wire, "-device", fmt.Sprintf("virtio-net-pci,netdev=w,romfile=,mac=52:54:00:00:01:%02d", n))
	r.machines = append(r.machines, m)
	return m
}

func (m *racked) start(name string) {
	t := m.operator.t
	t.Helper()
	args := m.args
	if m.tpm != "" {
		args = append(startTPM(t, m.tpm), args...)
	}
	m.bootedMachine = start(t, t.TempDir(), name, args...)
}

func (m *racked) skep(args ...string) func(context.Context) (string, error) {
	return m.operator.skep(args...)
}

func (m *racked) typing(input string, args ...string) func(context.Context) (string, error) {
	return m.operator.typing(input, args...)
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
