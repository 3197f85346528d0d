package boottest_test

import (
	"regexp"
	"testing"

	"skep/appliance/e2e/nodetest"
	"skep/net/kernel"
	"skep/net/link/vmtest"
	"skep/store/needs"
)

// survived is what test.sh prints: the container's process before and after the
// restart, and the node's.
var survived = regexp.MustCompile(`(?m)^BOOTTEST container ([1-9]\d*) is (\d*) after a restart of ([1-9]\d*) as ([1-9]\d*)$`)

// TestSystemd_RestartsTheNodeAndContainersRunOn boots systemd, which runs the node as
// a service. The unit says only what to start, so a restart ends every process in the
// service's cgroup.
func TestSystemd_RestartsTheNodeAndContainersRunOn(t *testing.T) {
	k := vmtest.FindKernel(t)
	log := vmtest.Boot(t, k, systemd(t, k), "systemd.unified_cgroup_hierarchy=1", "systemd.show_status=0")
	m := survived.FindStringSubmatch(log)
	if m == nil || m[1] != m[2] || m[3] == m[4] {
		t.Errorf("the container does not run on: %q\n%s", m, log)
	}
}

// systemd makes the first file system of a machine with systemd and a node.
func systemd(t *testing.T, k vmtest.Kernel) string {
	t.Helper()
	busybox := needs.Program(t, "busybox")
	i := vmtest.NewInitrd(t)
	for _, dir := range []string{"dev", "proc", "root", "run", "sys", "tmp", "var"} {
		i.Dir(dir)
	}
	i.Copy("init", "testdata/systemd/init")
	i.Copy("test.sh", "testdata/systemd/test.sh")
	i.Copy("bin/busybox", busybox)
	i.Copy("bin/skep", nodetest.Binary(t))
	i.Link("bin/docker", "skep")
	i.Program("/lib/systemd/systemd")
	i.Program("systemctl")
	for _, unit := range []string{"default.target", "skep.service", "test.service"} {
		i.Copy("etc/systemd/system/"+unit, "testdata/systemd/"+unit)
	}
	i.Copy("etc/swarm.yaml", "testdata/systemd/skep.yaml")
	i.Link("var/run", "/run")
	i.Modules(k, append(kernel.Modules(), "overlay")...)
	return i.Finish()
}
