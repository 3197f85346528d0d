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

	"skep/admin/volumeview"
	"skep/appliance/nodetest"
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
	r.skep().Run("volume", "adopt", "bulk", "--node", "w1")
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

// BenchmarkVolumeIO lets one task write and read a volume of the swarm and a local one, in turns.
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
// sends the same files straight to its daemon, without encryption.
func BenchmarkVolumeCopy(b *testing.B) {
	rsync := needs.Program(b, "rsync")
	r := newRig(b)
	r.form("m1", "w1", "w2")
	dir := r.createVolume()
	fill(b, dir, 10_000 / *shrink, fileSize)
	url := r.serveRsync(rsync, r.node("w2"))
	began := time.Now()
	must(b, r.node("w1").DoInNetwork(exec.Command(rsync, "-aHAXS", "--numeric-ids", dir+"/", url).Run))
	unix.Sync()
	b.ReportMetric(time.Since(began).Seconds(), "rsync-s")
	b.ReportMetric(r.move().Seconds(), "skep-s")
}

// serveRsync starts rsync's daemon in the network of a node, and returns the address of its directory.
func (r *rig) serveRsync(rsync string, n *nodetest.Node) string {
	r.tb.Helper()
	const port = 873
	config := n.Path("rsyncd.conf")
	must(r.tb, os.WriteFile(config, fmt.Appendf(nil, "reverse lookup = no\n[copy]\npath = %s\nread only = no\nuid = 0\ngid = 0\n", r.tb.TempDir()), 0o600))
	daemon := exec.CommandContext(r.tb.Context(), rsync, "--daemon", "--no-detach", "--log-file", n.Path("rsyncd.log"), "--config", config)
	must(r.tb, n.DoInNetwork(daemon.Start))
	r.tb.Cleanup(func() { _ = daemon.Wait() })
	if !nodetest.Eventually(func() bool {
		c, err := r.dial(r.tb.Context(), n, port)
		return err == nil && c.Close() == nil
	}) {
		r.tb.Fatal("rsync's daemon does not listen")
	}
	return fmt.Sprintf("rsync://%s/copy/", n.Addr)
}

// BenchmarkVolumePause measures the longest time without an answer during a move. The task rewrites
// 1 % of the files when it is told to stop, so that all of these are sent during the pause.
func BenchmarkVolumePause(b *testing.B) {
	r := newRig(b)
	r.form("m1", "w1", "w2")
	files := max(10_000 / *shrink, 100)
	l := r.record(fmt.Sprintf("for i in `seq 0 %d`; do dd if=/dev/urandom of=/bulk/d\\$i/0 bs=%d count=1 conv=notrunc; done", files/100-1, fileSize))
	fill(b, r.dir("bulk"), files, fileSize)
	var pauses []time.Duration
	for b.Loop() {
		began := time.Now()
		l.awaitMore(b)
		r.move()
		r.checkRecords(l)
		var longest time.Duration
		answers := l.times(began)
		for i := range answers[1:] {
			longest = max(longest, answers[i+1].Sub(answers[i]))
		}
		pauses = append(pauses, longest)
	}
	b.Log(pauses)
	b.ReportMetric(median(pauses).Seconds(), "pause-s")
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
	refreshed := func(v volumeview.Volume) bool { return v.Newest() != nil && v.Newest().Taken.After(moved) }
	for ; !refreshed(r.volumes()["bulk"]); time.Sleep(time.Second) {
		if time.Since(moved) > 15*time.Minute {
			b.Fatalf("the standby copy is not brought up to date: %+v", r.volumes())
		}
	}
	stop()
	b.ReportMetric(float64(most)/(1<<20), "above-idle-MiB")
}
