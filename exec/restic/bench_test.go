package restic

import (
	"context"
	"errors"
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

func BenchmarkRestore(b *testing.B) {
	f := inFolder(b)
	s, err := f.Backup(b.Context(), fill(b, 10_000 / *shrink, 100_000), Options{})
	must(b, err)
	timed := func(metric string, work func(dir string)) {
		dir := b.TempDir()
		unix.Sync()
		began := time.Now()
		work(dir)
		unix.Sync() // restic does not wait for the disk
		b.ReportMetric(time.Since(began).Seconds(), metric)
		must(b, os.RemoveAll(dir))
	}
	theirs := func(args ...string) {
		restictest.Run(b, restictest.Command(b, f.target, repoName, append(args, "--no-cache")...))
	}
	ours := func(metric string, work func(r *Repository, dir string) error) {
		timed(metric, func(dir string) {
			r, failed := Open(b.Context(), f.target, repoName)
			must(b, failed)
			must(b, work(r, dir), r.Close())
		})
	}
	restore := func(r *Repository, dir string) error {
		_, failed := r.Restore(b.Context(), s.ID, dir, nil)
		return failed
	}
	for b.Loop() {
		timed("restic-restore-s", func(dir string) { theirs("restore", s.ID, "--target", dir) })
		ours("restore-s", restore)
		timed("disk-s", func(dir string) { writeOneFile(b, dir, 1000 / *shrink) })
		timed("restic-check-s", func(string) { theirs("check", "--read-data") })
		ours("read-s", func(r *Repository, _ string) error {
			_, failed := r.ReadBack(b.Context(), s.ID, nil)
			return failed
		})
		timed("restic-scratch-s", func(dir string) { theirs("restore", s.ID, "--verify", "--target", dir) })
		ours("scratch-s", func(r *Repository, dir string) error {
			return errors.Join(restore(r, dir), r.Compare(b.Context(), s.ID, dir))
		})
	}
}

// writeOneFile keeps the disk busy with some megabytes. No restore of as many can be faster.
func writeOneFile(b *testing.B, dir string, megabytes int) {
	b.Helper()
	f, err := os.Create(filepath.Join(dir, "file"))
	must(b, err)
	data := make([]byte, 1e6)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data)
	for range megabytes {
		_, err = f.Write(data)
		must(b, err)
		startWriting(f, len(data))
	}
	must(b, f.Close())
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
