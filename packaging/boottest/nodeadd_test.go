package boottest_test

import (
	"context"
	"testing"

	"skep/appliance/e2e/nodetest"
	"skep/appliance/e2e/nodetest/pagetest"
	"skep/store/needs"
)

// TestNodeAdd_InstallsAnEmulatedDebian has what the servers of setuptest lack: their own kernel with modules, and cgroup v2.
func TestNodeAdd_InstallsAnEmulatedDebian(t *testing.T) {
	needsVM(t)
	needs.Long(t)
	t.Parallel()
	binary := nodetest.Binary(t)
	swarm := nodetest.NewSwarm(t, binary, binary)
	manager := swarm.Add(t, "m1", "")
	manager.Start(t)
	laptop := pagetest.Open(t, "node-add.md", swarm.Add(t, "laptop", ""), binary, binary)
	typed := func(line string) func(context.Context) (string, error) {
		return func(ctx context.Context) (string, error) { return laptop.Try(ctx, line) }
	}
	ssh := laptop.SSH()
	ssh.Configure(t, "Host m1\nHostName "+manager.Addr.String()+"\nHost debian\nProxyJump root@m1\nHostName "+debianAddress)
	manager.ServeSSH(t, ssh)
	laptop.Laptop("skep node add --name prod ssh://root@m1; skep swarm update --dispatcher-heartbeat 30s; skep http enable --directory https://127.0.0.1:1/dir")

	m := &debianMachine{dir: t.TempDir(), tap: swarm.PlugEmulated(t, "debian"), neighbour: manager}
	tool(t, "", "testdata/debian/disk.sh", m.dir, "", "--server", ssh.Dir+"/key")
	m.switchOn(t, "first")
	m.until("^active", m.shell("systemctl is-active ssh"))
	// The laptop's terminal answers y, and port 23 has this test's shell.
	m.once("", m.shell("echo alice:y | chpasswd && ufw limit ssh && ufw allow 23 && ufw --force enable"))
	const add = "skep node add --timeout 2m ssh://alice@debian"
	m.once("(?s)password for alice.*UDP port 4789 do not get through.*on debian: ufw allow from "+manager.Addr.String(), failing(typed(add)))
	m.once("1 manager and 1 worker", typed(add+" --open-firewall"))
	laptop.Laptop("skep service create -d --constraint node.hostname==debian -l skep.http.host=site.test -l skep.http.port=80 -l skep.http.tls=off skep/hello")
	m.serves("hostname: (?s:.*)")
	m.once("", m.shell("touch /run/first-boot"))
	m.shutDown("reboot")
	m.until("", m.shell("[ ! -e /run/first-boot ]"))
	m.serves("hostname: (?s:.*)")
}
