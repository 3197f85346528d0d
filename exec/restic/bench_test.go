package restic

import (
	"context"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime/debug"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"skep/exec/restic/backend"
	"skep/exec/restic/restictest"
)

var shrink = flag.Int("shrink", 1, "divide the sizes of the benchmarks by this number")

// fill writes files into directories of a thousand. Half of each can be compressed.
func fill(b *testing.B, files, size int) string {
	b.Helper()
	top := b.TempDir()
	random := rand.NewChaCha8([32]byte{})
	data := []byte(strings.Repeat("some text ", size/10))
	for i := range files {
		dir := filepath.Join(top, fmt.Sprint(i/1000))
		_, _ = random.Read(data[:size/2])
		must(b, os.MkdirAll(dir, 0o755), os.WriteFile(filepath.Join(dir, fmt.Sprint(i)), data, 0o644))
	}
	return top
}

func BenchmarkBackup(b *testing.B) {
	dir := fill(b, 10_000 / *shrink, 100_000)
	for b.Loop() {
		ours := inFolder(b).target
		theirs := restictest.Parse(b, restictest.Folder(b.TempDir()))
		restictest.Run(b, restictest.Command(b, theirs, repoName, "init"))
		cache := b.TempDir()
		for _, round := range []string{"first-s", "unchanged-s"} {
			unix.Sync()
			began := time.Now()
			restictest.Run(b, restictest.Command(b, theirs, repoName, "backup", "--cache-dir", cache, dir))
			b.ReportMetric(time.Since(began).Seconds(), "restic-"+round)

			began = time.Now()
			r, err := Open(b.Context(), ours, repoName)
			must(b, err)
			_, err = r.Backup(b.Context(), dir, Options{})
			must(b, err, r.Close())
			b.ReportMetric(time.Since(began).Seconds(), round)
		}
	}
}

func peakMiB(b *testing.B) (mib float64) {
	b.Helper()
	status, err := os.ReadFile("/proc/self/status")
	_, rest, _ := strings.Cut(string(status), "VmHWM:")
	_, unread := fmt.Sscan(rest, &mib)
	must(b, err, unread)
	return mib / 1024
}

// reportGrowth measures how far work raises the resident size, from the opening of the repository on.
func reportGrowth(b *testing.B, work func(fixture) error) {
	b.Helper()
	defer debug.SetGCPercent(debug.SetGCPercent(100))
	for b.Loop() {
		debug.FreeOSMemory()
		must(b, os.WriteFile("/proc/self/clear_refs", []byte("5"), 0)) // resets the peak
		before := peakMiB(b)
		must(b, work(inFolder(b)))
		b.ReportMetric(peakMiB(b)-before, "MiB")
	}
}

func BenchmarkMemory(b *testing.B) {
	b.Run("stream", func(b *testing.B) {
		reportGrowth(b, func(f fixture) error {
			f.store = discarding{f.store}
			_, err := f.BackupStream(b.Context(), "dump", io.LimitReader(rand.NewChaCha8([32]byte{}), 10e9/int64(*shrink)), Options{})
			return err
		})
	})
	b.Run("files", func(b *testing.B) {
		dir := fill(b, 1_000_000 / *shrink, 40)
		reportGrowth(b, func(f fixture) error {
			_, err := f.Backup(b.Context(), dir, Options{})
			if err == nil {
				_, err = f.Backup(b.Context(), dir, Options{})
			}
			return err
		})
	})
}

// discarding drops packs, so that a benchmark needs no room for them.
type discarding struct{ backend.Backend }

func (d discarding) Save(ctx context.Context, path string, data []byte) error {
	if strings.HasPrefix(path, dataDir) {
		return nil
	}
	return d.Backend.Save(ctx, path, data)
}
