// Package historytest measures what the history costs.
package historytest

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"skep/appliance/e2e/nodetest"
	"skep/appliance/history/usagetest"
	"skep/store/needs"
)

// BenchmarkHistoryRecording runs two swarms of one node side by side, each with 100 services. One has the history turned
// off, and the figures are the differences between them.
func BenchmarkHistoryRecording(b *testing.B) {
	needs.Root(b)
	const services, period = 100, 4 * time.Minute
	binary := nodetest.Binary(b)
	swarm := nodetest.NewSwarm(b, binary, binary)
	swarm.Hardware = func(string) nodetest.Hardware { return nodetest.Hardware{FileSystem: "ext4", DiskBytes: 4 << 30} }
	on := swarm.Add(b, "on", "")
	off := swarm.Add(b, "off", "")
	off.WriteFile(b, off.FileText()+"\nhistory: false\n")
	for _, n := range swarm.Nodes() {
		n.Start(b)
		skep := n.CLI(b, binary)
		skep.Run("swarm", "init")
		skep.LoadBusybox()
		for i := range services {
			skep.Run("service", "create", "-d", "--no-resolve-image", "--name", fmt.Sprint("service", i), "busybox", "sleep", "1d")
		}
		if !nodetest.Eventually(func() bool { return strings.Count(skep.Run("service", "ls"), " 1/1 ") == services }) {
			b.Fatal("the services do not run")
		}
	}
	syscall.Sync()
	time.Sleep(90 * time.Second) // for the file systems to finish, and for the garbage of the start to be collected

	type cost struct{ cpu, written, memory float64 }
	extra := func() cost {
		_, writtenOn := on.DiskTraffic(b)
		_, writtenOff := off.DiskTraffic(b)
		return cost{
			cpu:     (on.ProcessorTime(b) - off.ProcessorTime(b)).Seconds(),
			written: float64(writtenOn) - float64(writtenOff),
			memory:  float64(nodetest.Memory(on.PID()).Anonymous) - float64(nodetest.Memory(off.PID()).Anonymous),
		}
	}
	before := extra()
	const looks = 48
	var memory float64
	for range looks {
		time.Sleep(period / looks)
		memory += extra().memory / looks
	}
	after := extra()
	if usage := on.CLI(b, binary).Run("usage", "--top", "200"); strings.Count(usage, "\nservice") < services {
		b.Fatalf("not all services were recorded:\n%s", usage)
	}
	b.ReportMetric(100*(after.cpu-before.cpu)/period.Seconds(), "%core")
	b.ReportMetric(memory/(1<<20), "MiB")
	b.ReportMetric((after.written-before.written)/1e6*float64(24*time.Hour/period), "MB/day")
}

// BenchmarkHistorySeries records made-up containers for two hours, as fast as it can. It leaves out the kernel, whose
// share grows with the containers, and the file system's journal, whose share does not.
func BenchmarkHistorySeries(b *testing.B) {
	for _, series := range []int{100, 1000} {
		b.Run(fmt.Sprint("series=", series), func(b *testing.B) {
			const period, interval = 2 * time.Hour, 15 * time.Second
			load := usagetest.NewLoad(series)
			heapBefore := liveHeap()
			dir := b.TempDir()
			sources := load.Sources()
			recorder := usagetest.Recorder(b, dir)
			at := time.Now().Truncate(time.Hour)
			before := sources.Read(b.Context(), at)
			started := time.Now()
			for range period / interval {
				load.Advance(interval)
				at = at.Add(interval)
				after := sources.Read(b.Context(), at)
				recorder.Record(b.Context(), before, after)
				before = after
			}
			b.ReportMetric(100*float64(time.Since(started))/float64(period), "%core")
			b.ReportMetric((liveHeap()-heapBefore)/(1<<20), "MiB")
			// Each minute writes one frame to each of three files.
			b.ReportMetric(3*allocated(b, filepath.Join(dir, "usage-1m"))/1e6*float64(24*time.Hour/period), "MB/day")
			runtime.KeepAlive([]any{recorder, before, load})
		})
	}
}

func liveHeap() float64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return float64(m.HeapAlloc)
}

func allocated(b *testing.B, path string) float64 {
	b.Helper()
	info, err := os.Stat(path)
	if err != nil {
		b.Fatal(err)
	}
	return float64(info.Sys().(*syscall.Stat_t).Blocks * 512)
}
