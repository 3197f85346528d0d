package treesync_test

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime/debug"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"skep/exec/treesync/treetest"
	"skep/store/needs"
)

func timed(do func()) float64 {
	start := time.Now()
	do()
	return time.Since(start).Seconds()
}

// fill writes every nth of that many files, a hundred to a directory.
func fill(b *testing.B, dir string, files, nth, size int) {
	b.Helper()
	for i := 0; i < files; i += nth {
		path := filepath.Join(dir, fmt.Sprintf("%d/%d", i/100, i))
		must(b, os.MkdirAll(filepath.Dir(path), 0o755))
		must(b, os.WriteFile(path, treetest.Bytes(uint64(nth*files+i), size), 0o644))
	}
	unix.Sync()
}

// BenchmarkTransfer copies files of 100 kB with both sides on this machine, as rsync has them.
func BenchmarkTransfer(b *testing.B) {
	for _, files := range []int{500, 10_000} {
		b.Run(fmt.Sprint("files=", files), func(b *testing.B) {
			rsync := needs.Program(b, "rsync")
			for b.Loop() {
				dir := b.TempDir()
				p := &pair{from: filepath.Join(dir, "from"), to: filepath.Join(dir, "to")}
				peer := func() {
					run(b, rsync, "-aHAXS", "--delete", p.from+"/", p.to+"-rsync")
					run(b, "sync", "--file-system", dir)
				}
				fill(b, p.from, files, 1, 100_000)
				b.ReportMetric(timed(peer), "rsync-first-s")
				b.ReportMetric(timed(func() { p.sync(b, "") }), "first-s")
				fill(b, p.from, files, 100, 100_000)
				b.ReportMetric(timed(func() { p.sync(b, "final") }), "final-s")
				b.ReportMetric(timed(peer), "rsync-final-s")
			}
		})
	}
}

// BenchmarkMemory has sender and receiver in its process, so it reports their sum.
func BenchmarkMemory(b *testing.B) {
	for _, files := range []int{20_000, 1_000_000} {
		b.Run(fmt.Sprint("files=", files), func(b *testing.B) {
			for b.Loop() {
				dir := b.TempDir()
				p := &pair{from: filepath.Join(dir, "from"), to: filepath.Join(dir, "to")}
				fill(b, p.from, files, 1, 0)
				debug.FreeOSMemory()
				must(b, os.WriteFile("/proc/self/clear_refs", []byte("5"), 0)) // It resets the peak.
				idle := peakMiB(b)
				p.sync(b, "")
				b.ReportMetric(timed(func() { p.sync(b, "final") }), "final-s")
				b.ReportMetric(peakMiB(b)-idle, "MiB")
			}
		})
	}
}

func peakMiB(b *testing.B) float64 {
	b.Helper()
	status, err := os.ReadFile("/proc/self/status")
	must(b, err)
	_, rest, _ := strings.Cut(string(status), "VmHWM:")
	var kib float64
	_, err = fmt.Sscan(rest, &kib)
	must(b, err)
	return kib / 1024
}
