package boottest_test

import (
	"strings"
	"testing"
)

// TestImage_LoadsWireGuardForItsSwarm joins two machines whose node files name no module. A node that is
// alone makes no tunnel. No other test runs meanwhile: they need all processors.
func TestImage_LoadsWireGuardForItsSwarm(t *testing.T) {
	needsVM(t)
	r := newRack(t)
	vm1, vm2 := r.add("swarm: {advertise: eth1, data_path: {wireguard: true}, init: {}}\n"), r.add("swarm: {advertise: eth1}\n")
	vm1.start("vm1")
	vm2.start("vm2")
	vm1.until("Ready +Active +Leader", vm1.skep("node", "ls"))
	token := strings.TrimSpace(vm1.until("SWMTKN", vm1.skep("swarm", "join-token", "-q", "worker")))
	vm2.until("^inactive", vm2.skep("info", "--format", "{{.Swarm.LocalNodeState}}"))
	vm2.once("joined", vm2.skep("swarm", "join", "--token", token, "10.50.0.1:2377"))
	vm1.until(`vm1 +vm2 +direct.* ok\nvm2 +vm1 +direct.* ok\n`, vm1.skep("network", "check"))
	for _, m := range r.machines {
		if log := m.until(`wireguard: WireGuard \S+ loaded`, m.skep("os", "logs", "kernel")); strings.Contains(log, "tun: Universal TUN") {
			t.Errorf("%s has loaded tun, as for wireguard-go", m.name)
		}
	}
	vm1.well(vm1.skep("status"))
	vm2.powerOff()
	vm1.powerOff()
}
