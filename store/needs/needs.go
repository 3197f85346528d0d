// Package needs skips tests that need what this machine does not have: root, a
// program, a kernel to boot. The reason names it and how to get it.
//
// With SKEP_TEST_ALL in the environment these tests fail instead. `make test` sets
// it after it has installed everything, so that no test is left out unnoticed.
package needs

import (
	"cmp"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

const all = "SKEP_TEST_ALL"

// All tells whether every test is to run.
func All() bool { return os.Getenv(all) != "" }

// Setting is that variable as a machine's kernel hands it on to the tests inside.
func Setting() string { return all + "=" + os.Getenv(all) }

// Missing ends a test that cannot run here. The text says what is missing and how
// to get it.
func Missing(tb testing.TB, format string, args ...any) {
	tb.Helper()
	if All() {
		tb.Fatalf(format, args...)
	}
	tb.Skipf(format, args...)
}

// Extra is Missing for what `make test` cannot provide: another project's program, or a
// feature of this machine's kernel. The test fails only with SKEP_TEST_ALL=extra.
func Extra(tb testing.TB, format string, args ...any) {
	tb.Helper()
	if os.Getenv(all) == "extra" {
		Missing(tb, format, args...)
	}
	tb.Skipf(format, args...)
}

// Root ends a test that cannot run as another user.
func Root(tb testing.TB) {
	tb.Helper()
	if os.Geteuid() != 0 {
		Missing(tb, "needs root: run it with sudo, or as root")
	}
}

// packages are Debian's, of programs that are named otherwise.
var packages = map[string]string{
	"busybox": "busybox-static", "cryptsetup": "cryptsetup-bin", "depmod": "kmod", "e2fsck": "e2fsprogs", "fsck.vfat": "dosfstools",
	"grub-editenv": "grub-common", "grub-script-check": "grub-common", "ip": "iproute2", "linux.uml": "user-mode-linux",
	"mkfs.btrfs": "btrfs-progs",
	"mcopy":      "mtools", "mdir": "mtools", "mkfs.ext4": "e2fsprogs", "mkfs.vfat": "dosfstools", "mtype": "mtools",
	"qemu-system-x86_64": "qemu-system-x86", "sfdisk": "fdisk", "sgdisk": "gdisk", "systemctl": "systemd",
}

// Program is the path of a program, also of one that only root has in its PATH.
func Program(tb testing.TB, name string) string {
	tb.Helper()
	for _, dir := range []string{"", "/usr/sbin/", "/sbin/"} {
		if path, err := exec.LookPath(dir + name); err == nil {
			return path
		}
	}
	name = filepath.Base(name)
	Missing(tb, "%s is missing: apt install %s", name, cmp.Or(packages[name], name))
	return ""
}

// Libseccomp ends a test that builds the program which containers start from, where its
// library or a compiler of C is missing.
func Libseccomp(tb testing.TB) {
	tb.Helper()
	Program(tb, "gcc")
	if err := exec.CommandContext(tb.Context(), Program(tb, "pkg-config"), "--exists", "libseccomp").Run(); err != nil {
		Missing(tb, "libseccomp is missing: apt install libseccomp-dev")
	}
}
