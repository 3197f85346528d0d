package swarmtest

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"skep/appliance/e2e/nodetest"
)

// BenchmarkBoot is the time from starting the process to ready, of a node that
// has state.
func BenchmarkBoot(b *testing.B) {
	n := nodetest.New(b, nodeBinary(b), "boot", nodetest.File)
	n.Start(b)
	n.Stop(b)
	for b.Loop() {
		n.Start(b)
		b.StopTimer()
		n.Stop(b)
		b.StartTimer()
	}
}

// BenchmarkVersion is what the command line takes to start and make one request.
func BenchmarkVersion(b *testing.B) {
	n := nodetest.New(b, nodeBinary(b), "version", nodetest.File)
	n.Start(b)
	skep := n.CLI(b, nodeBinary(b))
	for b.Loop() {
		skep.Run("version")
	}
}

// BenchmarkStartup is the time that a program takes before main: the binary, and the runtime
// program, which is the shim and the first process of each container.
func BenchmarkStartup(b *testing.B) {
	n := nodetest.New(b, nodeBinary(b), "startup", nodetest.File)
	n.Start(b)
	installed := n.RuntimeProgram(b)
	took := map[string][]time.Duration{}
	for b.Loop() {
		for name, program := range map[string]string{"binary": nodeBinary(b), "runtime": installed} {
			cmd := exec.CommandContext(b.Context(), program, "--version")
			cmd.Env = []string{"GODEBUG=inittrace=1"}
			out, _ := cmd.CombinedOutput() // the runtime program refuses it
			var sum time.Duration
			for _, m := range regexp.MustCompile(`init (\S+) @\S+ ms, (\S+) ms clock`).FindAllStringSubmatch(string(out), -1) {
				d, _ := time.ParseDuration(m[2] + "ms")
				if sum += d; strings.HasSuffix(m[1], "jsonschema/v6") {
					took["jsonschema"] = append(took["jsonschema"], d)
				}
			}
			took[name] = append(took[name], sum)
		}
	}
	for name, all := range took {
		b.ReportMetric(middle(all).Seconds()*1000, name+"-ms")
	}
}

// BenchmarkFullNode is the memory of a node that is idle and of its shims, and the processor
// time of its restart with 250 containers.
func BenchmarkFullNode(b *testing.B) {
	const containers = 250
	n := nodetest.NewSwarm(b, nodeBinary(b), "").Add(b, "full", nodetest.Founder)
	n.Start(b)
	docker := n.CLI(b, dockerCLI(b))
	docker.Run("pull", "-q", "skep/hello")
	time.Sleep(5 * time.Second)
	idle := nodetest.Memory(n.PID())
	b.ReportMetric(float64(idle.Pss)/(1<<20), "idle-MiB")
	b.ReportMetric(float64(idle.Anonymous)/(1<<20), "anonymous-MiB")
	docker.LoadBusybox()
	e := &timedEngine{b: b, Client: n.Engine(b), image: "busybox"}
	e.create("full", containers)
	var shims uint64
	for _, pid := range n.Processes() {
		shims += nodetest.Memory(pid).Pss
	}
	b.ReportMetric(float64(shims)/containers/1024, "shim-KiB")
	n.Stop(b)
	n.Start(b)
	time.Sleep(3 * time.Second) // it goes on after it is ready
	b.ReportMetric(n.ProcessorTime(b).Seconds(), "restart-s")
	e.await("full", containers)
}

// BenchmarkRun is `docker run` of a program that ends at once, beside runc with
// the same root file system: the command line's own time is in the first only.
func BenchmarkRun(b *testing.B) {
	n := nodetest.New(b, nodeBinary(b), "run", nodetest.File)
	n.Start(b)
	docker := n.CLI(b, dockerCLI(b))
	docker.LoadBusybox()
	b.Run("docker-run", func(b *testing.B) {
		for b.Loop() {
			docker.Run("run", "--rm", "--network", "none", "busybox", "true")
		}
	})
	b.Run("docker-version", func(b *testing.B) {
		for b.Loop() {
			docker.Run("version")
		}
	})
	b.Run("runc-run", func(b *testing.B) {
		bundle := runcBundle(b)
		for i := 0; b.Loop(); i++ {
			cmd := exec.CommandContext(b.Context(), "runc", "run", "--bundle", bundle, fmt.Sprintf("bench%d", i))
			if out, err := cmd.CombinedOutput(); err != nil {
				b.Fatalf("%v %s", err, out)
			}
		}
	})
}

// runcBundle is a bundle that runs `true` of busybox.
func runcBundle(b *testing.B) string {
	b.Helper()
	dir := b.TempDir()
	root := filepath.Join(dir, "rootfs", "bin")
	if err := os.MkdirAll(root, 0o755); err != nil {
		b.Fatal(err)
	}
	busybox, err := exec.LookPath("busybox")
	if err != nil {
		b.Fatal(err)
	}
	for _, args := range [][]string{
		{"cp", busybox, root + "/busybox"},
		{"ln", "-s", "busybox", root + "/true"},
		{"runc", "spec", "--bundle", dir},
		{"sed", "-i", `s/"terminal": true/"terminal": false/; s/"sh"/"true"/`, dir + "/config.json"},
	} {
		if out, err := exec.CommandContext(b.Context(), args[0], args[1:]...).CombinedOutput(); err != nil {
			b.Fatalf("%v: %v %s", args, err, out)
		}
	}
	return dir
}
