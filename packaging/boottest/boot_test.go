package boottest_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"skep/appliance/e2e/nodetest"
	"skep/appliance/e2e/nodetest/scripttest"
	"skep/net/kernel"
	"skep/net/link/vmtest"
	"skep/store/needs"
)

// TestMachine_RunsScripts boots machines that have only cgroup version 2. In such a machine
// it runs the script of a stage.
func TestMachine_RunsScripts(t *testing.T) {
	switch stage := os.Getenv(stageVariable); stage {
	case "":
	case "swarm", "wireguard":
		for _, l := range append(kernel.Prepare(t.Context()), kernel.PrepareSwarm(t.Context())...) { // for the switch
			t.Error(l)
		}
		scripttest.SwarmScripts(t, "/scripts/"+stage, "/bin/skep", "/bin/docker")
		return
	default:
		scripttest.Scripts(t, "/scripts/"+stage, "/bin/skep", "/bin/docker")
		return
	}
	k := vmtest.FindKernel(t)
	initrd := machine(t, k)
	for _, list := range []string{"bare,service,delegated", "swarm", "apparmor"} {
		t.Run(list, func(t *testing.T) {
			t.Parallel() // each has one processor
			passStages(t, k, initrd, list)
		})
	}
}

// TestWireGuard_OfTheKernelCarriesASwarm runs the stage wireguard. Other tests of real nodes
// get wireguard-go if the machine that runs them lacks the module.
func TestWireGuard_OfTheKernelCarriesASwarm(t *testing.T) {
	t.Parallel()
	k := vmtest.FindKernel(t)
	passStages(t, k, machine(t, k), "wireguard")
}

// passStages boots a machine that runs the stages of a list, which are separated by commas.
func passStages(t *testing.T, k vmtest.Kernel, initrd, list string) {
	t.Helper()
	log := vmtest.Boot(t, k, initrd, stageVariable+"=init", stagesVariable+"="+list)
	for name := range strings.SplitSeq(list, ",") {
		if !strings.Contains(log, fmt.Sprintf(report, name, 0)) {
			t.Errorf("stage %s did not pass", name)
		}
	}
	if t.Failed() || testing.Verbose() {
		t.Log(log)
	}
}

// tools are the programs that the machines of a swarm and its script need. applets are the
// programs of busybox.
var (
	tools   = []string{"sh", "unshare", "ip", "ipvsadm", "apparmor_parser"}
	applets = []string{"cat", "grep", "mkdir", "mount", "nsenter", "sleep", "umount"}
)

// machine builds the initramfs of machines that run the stages.
func machine(t *testing.T, k vmtest.Kernel) string {
	t.Helper()
	self := filepath.Join(t.TempDir(), "init")
	build := exec.CommandContext(t.Context(), "go", "test", "-c", "-trimpath", "-ldflags", "-s -w", "-o", self, ".")
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build: %v\n%s", err, out)
	}
	busybox := needs.Program(t, "busybox")
	i := vmtest.NewInitrd(t)
	i.Dir("tmp")
	i.Copy("init", self)
	i.Copy("bin/skep", nodetest.Binary(t))
	i.Link("bin/docker", "skep")
	i.Copy("bin/busybox", busybox)
	for _, name := range applets {
		i.Link("bin/"+name, "busybox")
	}
	for _, name := range tools {
		i.Program(name)
	}
	i.Link("bin/sh", "/usr/bin/sh")
	i.Modules(k, append(kernel.Modules(), "overlay", "ipvlan", "wireguard", "tun")...)
	for _, s := range stages {
		i.Copy("scripts/"+s.name+"/"+s.name+".txtar", "testdata/"+s.name+".txtar")
	}
	return i.Finish()
}
