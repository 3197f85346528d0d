package treetest

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"skep/store/needs"
)

// Traced mounts a new ext4 in memory, on a kernel that has tracepoints.
func Traced(tb testing.TB) string {
	tb.Helper()
	needs.Root(tb)
	if known, _ := os.ReadFile("/proc/filesystems"); !strings.Contains(string(known), "tracefs") {
		needs.Extra(tb, "the kernel has no tracepoints")
	}
	memory, dir := tb.TempDir(), tb.TempDir()
	if err := unix.Mount("tmpfs", memory, "tmpfs", 0, ""); err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() { _, _ = unix.Unmount(dir, unix.MNT_DETACH), unix.Unmount(memory, unix.MNT_DETACH) })
	image := filepath.Join(memory, "image")
	for _, command := range [][]string{{needs.Program(tb, "mkfs.ext4"), "-q", "-b", "4096", image, "1G"}, {"mount", "-o", "loop", image, dir}} {
		if out, err := exec.CommandContext(tb.Context(), command[0], command[1:]...).CombinedOutput(); err != nil {
			needs.Extra(tb, "cannot mount a file system in a file: %s", out)
		}
	}
	return dir
}
