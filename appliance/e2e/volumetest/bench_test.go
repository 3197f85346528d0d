package volumetest

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"skep/admin/api"
	"skep/appliance/e2e/nodetest"
	"skep/exec/treesync/treetest"
	"skep/store/needs"
)

var shrink = flag.Int("shrink", 1, "divides the amounts of data in the benchmarks")

// fileSize makes 1 GB of 10,000 files.
const fileSize = 100_000

// fill writes files to dir, a hundred in each directory, and syncs them.
func fill(tb testing.TB, dir string, files, size int) {
	tb.Helper()
	for i := range files {
		sub := filepath.Join(dir, fmt.Sprint("d", i/100))
		if i%100 == 0 {
			must(tb, os.Mkdir(sub, 0o755))
		}
		must(tb, os.WriteFile(filepath.Join(sub, fmt.Sprint(i%100)), treetest.Bytes(uint64(i), size), 0o644))
	}
	unix.Sync()
}

// createVolume makes the volume bulk on the node w1, and returns its directory.
func (r *rig) createVolume() string {
	r.tb.Helper()
	r.node("w1").CLI(r.tb, r.Docker).Run("volume", "create", "bulk")
	r.skep().Run("volume", "adopt", "bulk", "--node", "w1", "-o", "copies=1")
	return r.dir("bulk")
}

// move moves the volume bulk to the other worker, and returns how long that took.
func (r *rig) move() time.Duration {
	r.tb.Helper()
	to, began := r.other("w", r.home("bulk")).Name, time.Now()
	r.skep().Run("volume", "move", "bulk", to)
	return time.Since(began)
}

func median(times []time.Duration) time.Duration {
	return slices.Sorted(slices.Values(times))[len(times)/2]
}

// BenchmarkVolumeIO lets one task write and read a swarm volume and a local one, in turns.
func BenchmarkVolumeIO(b *testing.B) {
	r := newRig(b)
	r.form("m1")
	docker, mebibytes := r.docker(), max(256 / *shrink, 1)
	docker.LoadBusybox()
	docker.Run("service", "create", "-q", "--name", "io", "--mount", "src=swarm,dst=/swarm,volume-driver=skep", "--mount", "src=local,dst=/local",
		"busybox", "sleep", "1d")
	task := strings.TrimSpace(docker.Run("ps", "-q"))
	times, volumes := map[string]time.Duration{}, []string{"swarm", "local"}
	dd := func(metric string, args ...string) {
		began := time.Now()
		docker.Run(append([]string{"exec", task, "dd", "bs=1M", fmt.Sprint("count=", mebibytes)}, args...)...)
		times[metric] += time.Since(began)
	}
	for b.Loop() {
		slices.Reverse(volumes)
		for _, v := range volumes {
			dd(v+"-write-MiB/s", "if=/dev/zero", "of=/"+v+"/file", "conv=fsync")
			dd(v+"-read-MiB/s", "if=/"+v+"/file", "of=/dev/null", "iflag=direct")
		}
	}
	for metric, total := range times { // a sum, because each volume comes first in half of the rounds
		b.ReportMetric(float64(b.N*mebibytes)/total.Seconds(), metric)
	}
}

// BenchmarkVolumeCopy moves a volume without tasks from worker to worker, through the leader. rsync
// sends the same files straight to the other worker, over ssh.
func BenchmarkVolumeCopy(b *testing.B) { timeMove(b, 10_000 / *shrink, fileSize) }

// BenchmarkVolumeSmallFiles is the same with 20,000 files of 1 kB. It also copies them to the client and back, beside tar.
func BenchmarkVolumeSmallFiles(b *testing.B) {
	r := timeMove(b, 20_000 / *shrink, 1000)
	timed := func(unit string, run func()) {
		began := time.Now()
		run()
		unix.Sync() // as a copy into a volume does
		b.ReportMetric(time.Since(began).Seconds(), unit)
	}
	here := b.TempDir()
	timed("out-s", func() { r.skep().Run("volume", "cp", "-q", "bulk:/", here) })
	timed("in-s", func() { r.skep().Run("volume", "cp", "-q", here, "bulk:/again") })
	timed("tar-s", func() {
		must(b, exec.Command("sh", "-c", `tar -c -C "$0" . | tar -x -C "$1"`, here, b.TempDir()).Run())
	})
}

func timeMove(b *testing.B, files, size int) *rig {
	b.Helper()
	rsync := needs.Program(b, "rsync")
	r := newRig(b)
	r.form("m1", "w1", "w2")
	dir := r.createVolume()
	fill(b, dir, files, size)
	ssh, target := r.serveSSH(r.node("w2")), fmt.Sprintf("root@%s:%s", r.node("w2").Addr, b.TempDir())
	began := time.Now()
	must(b, r.node("w1").DoInNetwork(exec.Command(rsync, "-aHAXS", "--numeric-ids", "-e", ssh, dir+"/", target).Run))
	unix.Sync()
	b.ReportMetric(time.Since(began).Seconds(), "rsync-s")
	b.ReportMetric(r.move().Seconds(), "skep-s")
	return r
}

// serveSSH starts sshd in the network of a node, and returns the command that logs in there.
func (r *rig) serveSSH(n *nodetest.Node) string {
	r.tb.Helper()
	const port = 22
	home := r.tb.TempDir()
	for _, key := range []string{"host", "user"} {
		must(r.tb, exec.Command(needs.Program(r.tb, "ssh-keygen"), "-q", "-t", "ed25519", "-N", "", "-f", filepath.Join(home, key)).Run())
	}
	config := fmt.Appendf(nil, "HostKey %[1]s/host\nAuthorizedKeysFile %[1]s/user.pub\nStrictModes no\nPidFile none\nUseDNS no\n", home)
	must(r.tb, os.WriteFile(filepath.Join(home, "config"), config, 0o600))
	must(r.tb, os.MkdirAll("/run/sshd", 0o755))
	daemon := exec.CommandContext(r.tb.Context(), needs.Program(r.tb, "sshd"), "-D", "-f", filepath.Join(home, "config"))
	must(r.tb, n.DoInNetwork(daemon.Start))
	r.tb.Cleanup(func() { _ = daemon.Wait() })
	if !nodetest.Eventually(func() bool {
		c, err := r.dial(r.tb.Context(), n, port)
		return err == nil && c.Close() == nil
	}) {
		r.tb.Fatal("sshd does not listen")
	}
	return fmt.Sprintf("ssh -F none -q -i %s/user -o StrictHostKeyChecking=no -o UserKnownHostsFile=/dev/null", home)
}

// BenchmarkVolumePause measures the longest time without an answer during a move to a standby. The
// task rewrites 1 % of the files when it is told to stop, so that all of these are sent during the pause.
func BenchmarkVolumePause(b *testing.B) {
	for _, gigabytes := range []int{1, 10} {
		b.Run(fmt.Sprint(gigabytes, "GB"), func(b *testing.B) { measurePause(b, max(gigabytes*10_000 / *shrink, 100)) })
	}
}

func measurePause(b *testing.B, files int) {
	b.Helper()
	r := newRig(b)
	r.form("m1", "w1", "w2")
	rewrite := fmt.Sprintf("for i in `seq 0 %d`; do dd if=/dev/urandom of=/bulk/d\\$i/0 bs=%d count=1 conv=notrunc; done", files/100-1, fileSize)
	l := r.record("cat /proc/uptime >/log/rewrite; " + rewrite + "; cat /proc/uptime >>/log/rewrite")
	fill(b, r.dir("bulk"), files, fileSize)
	for _, name := range []string{"log", "bulk"} {
		r.skep().Run("volume", "update", name, "-o", "copies=2", "-o", "every=1h")
	}
	var pauses, rewrites []time.Duration
	for b.Loop() {
		r.awaitCopy("bulk", time.Time{})
		began := time.Now()
		l.awaitMore(b)
		r.moveTo("bulk", r.other("w", r.home("bulk")).Name)
		r.checkRecords(l)
		pauses = append(pauses, longestGap(l.times(began)))
		rewrites = append(rewrites, r.rewriteTime())
	}
	b.Log(pauses)
	b.ReportMetric(median(pauses).Seconds(), "pause-s")
	b.ReportMetric(median(rewrites).Seconds(), "rewrite-s")
}

// rewriteTime returns how long the task has taken to rewrite its files, by the two uptimes that it has noted.
func (r *rig) rewriteTime() time.Duration {
	r.tb.Helper()
	text, err := os.ReadFile(filepath.Join(r.dir("log"), "rewrite"))
	must(r.tb, err)
	var began, ended, idle float64
	_, err = fmt.Sscan(string(text), &began, &idle, &ended)
	must(r.tb, err)
	return time.Duration((ended - began) * float64(time.Second))
}

// moveTo moves a volume, which may take longer than a command is given.
func (r *rig) moveTo(name, to string) {
	r.tb.Helper()
	r.skep().Run("volume", "move", "--detach", name, to)
	r.awaitAtLength(name, func(v api.Volume) bool { return v.Home == to && v.Origin == "" && !v.Starting })
}

// awaitCopy waits until a volume has a copy from after an instant.
func (r *rig) awaitCopy(name string, after time.Time) {
	r.tb.Helper()
	r.awaitAtLength(name, func(v api.Volume) bool { return v.Newest() != nil && v.Newest().Taken.After(after) })
}

func (r *rig) awaitAtLength(name string, ok func(api.Volume) bool) {
	r.tb.Helper()
	for began := time.Now(); !ok(r.volumes()[name]); time.Sleep(200 * time.Millisecond) {
		if time.Since(began) > 15*time.Minute {
			r.tb.Fatalf("not in time: %+v", r.volumes()[name])
		}
	}
}

// BenchmarkVolumeMemory reports the most that any node's anonymous memory grows while a volume of a
// million empty files moves, and then brings a standby copy up to date.
func BenchmarkVolumeMemory(b *testing.B) {
	r := newRig(b)
	r.form("m1", "w1", "w2")
	fill(b, r.createVolume(), 1_000_000 / *shrink, 0)
	idle := map[int]uint64{}
	for _, n := range r.Nodes()[1:] {
		idle[n.PID()] = nodetest.Memory(n.PID()).Anonymous
	}
	var most uint64
	stop := repeat(b, 100*time.Millisecond, func(context.Context) {
		for pid, before := range idle {
			most = max(most, max(nodetest.Memory(pid).Anonymous, before)-before)
		}
	})
	b.ReportMetric(r.move().Seconds(), "move-s")
	moved := time.Now()
	r.skep().Run("volume", "update", "bulk", "-o", "copies=2", "-o", "every=1s", "-o", "max_pause=5m")
	r.awaitCopy("bulk", moved)
	stop()
	b.ReportMetric(float64(most)/(1<<20), "above-idle-MiB")
}
