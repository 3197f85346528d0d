// Package needs decides which tests run, and gives each skipped test a reason.
//
// By default, as in `make test` and `go test ./...`, a run is quick, and its result does not depend
// on what is installed: see [Quick]. A test is also skipped if the machine is missing something
// that it needs, such as privileges.
//
// The targets that CI runs install everything and set SKEP_TEST_ALL. A test that cannot run then
// fails, so that none is left out unnoticed.
package needs

import (
	"cmp"
	"flag"
	"fmt"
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

// Extra is Missing for what `make test-full` cannot provide: another project's program, or a
// feature of this machine's kernel. The test fails only with SKEP_TEST_ALL=extra.
func Extra(tb testing.TB, format string, args ...any) {
	tb.Helper()
	if os.Getenv(all) == "extra" {
		Missing(tb, format, args...)
	}
	tb.Skipf(format, args...)
}

// packages are Debian's, of programs that are named otherwise.
var packages = map[string]string{
	"busybox": "busybox-static", "cryptsetup": "cryptsetup-bin", "depmod": "kmod", "e2fsck": "e2fsprogs", "fsck.vfat": "dosfstools",
	"grub-editenv": "grub-common", "grub-script-check": "grub-common", "ip": "iproute2", "linux.uml": "user-mode-linux",
	"docker": "docker.io", "iptables-nft": "iptables", "mkfs.btrfs": "btrfs-progs", "nft": "nftables",
	"mcopy": "mtools", "mdir": "mtools", "mkfs.ext4": "e2fsprogs", "mkfs.vfat": "dosfstools", "mtype": "mtools",
	"qemu-system-x86_64": "qemu-system-x86", "sfdisk": "fdisk", "sgdisk": "gdisk", "systemctl": "systemd",
}

// Program is the path of a program, also of one that only root has in its PATH.
// A quick run skips the test: the program's version and build options differ between machines.
func Program(tb testing.TB, name string) string {
	tb.Helper()
	if Quick() {
		tb.Skip("needs another program, such as docker")
	}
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

// SkipAllPrefix starts the line with which [MissingForAll] gives its reason.
const SkipAllPrefix = "skipping all tests: "

// MissingForAll is [Missing] for TestMain. It prints the reason and the names of the tests instead
// of running them, and returns the exit code.
func MissingForAll(m *testing.M, reason string) int {
	if All() {
		fmt.Fprintln(os.Stderr, reason)
		return 1
	}
	fmt.Fprintln(os.Stderr, SkipAllPrefix+reason)
	flag.Parse() // first, or the command line would override the next line
	if err := flag.Set("test.list", "^(Test|Fuzz|Example)"); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return m.Run()
}
