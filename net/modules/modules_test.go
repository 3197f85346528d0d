// SPDX-License-Identifier: Apache-2.0

package modules_test

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sys/unix"

	"skep/net/link/umltest"
	"skep/net/modules"
)

func TestMain(m *testing.M) {
	umltest.Main(m, func(m *testing.M) { os.Exit(m.Run()) }) //nolint:forbidigo // the verdict is this process's
}

// lists are as depmod writes them.
var lists = map[string]string{
	"modules.dep": `kernel/lib/crc.ko.xz:
kernel/net/conntrack.ko.xz: kernel/lib/crc.ko.xz
kernel/net/ip_vs.ko.xz: kernel/net/conntrack.ko.xz kernel/lib/crc.ko.xz
kernel/net/ip_vs-rr.ko.xz: kernel/net/ip_vs.ko.xz kernel/net/conntrack.ko.xz kernel/lib/crc.ko.xz
kernel/fs/overlay.ko.xz:
kernel/fs/btrfs.ko.xz: kernel/lib/crc.ko.xz
kernel/crypto/sha256.ko.xz:
kernel/arch/sha256-ssse3.ko.xz: kernel/crypto/sha256.ko.xz
kernel/acpi/button.ko.xz:
kernel/a.ko:
kernel/b.ko:
`,
	"modules.builtin": "kernel/net/veth.ko\n",
	"modules.alias": `# Aliases extracted from modules themselves.
alias fs-overlay overlay
alias sha256 sha256
alias crypto-sha256 sha256
alias crypto-sha256 sha256_ssse3
alias acpi*:PNP0C0C:* button
alias rtnl-link-veth veth
`,
	"modules.softdep": `# Soft dependencies extracted from modules themselves.
softdep btrfs pre: crypto-sha256 not-there
softdep a pre: b
softdep b pre: a post: overlay
`,
}

func directory(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	for name, text := range lists {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func TestClosure_IsInTheOrderOfLoading(t *testing.T) {
	db, err := modules.Open(directory(t))
	if err != nil {
		t.Fatal(err)
	}
	for names, want := range map[string]string{
		"ip_vs_rr":       "lib/crc net/conntrack net/ip_vs net/ip_vs-rr",
		"ip-vs-rr crc":   "lib/crc net/conntrack net/ip_vs net/ip_vs-rr",
		"crc":            "lib/crc",
		"veth":           "",
		"rtnl-link-veth": "",
		"fs-overlay":     "fs/overlay",
		"crypto-sha256":  "crypto/sha256 arch/sha256-ssse3",
		"btrfs":          "crypto/sha256 arch/sha256-ssse3 lib/crc fs/btrfs",
		"acpi:PNP0C0C:":  "acpi/button",
		"a":              "b fs/overlay a", // a circle
	} {
		files, err := db.Closure(strings.Fields(names)...)
		if err != nil {
			t.Errorf("%s: %v", names, err)
		}
		for i, f := range files {
			name, _, _ := strings.Cut(strings.TrimPrefix(f, "kernel/"), ".ko")
			files[i] = name
		}
		if d := cmp.Diff(want, strings.Join(files, " ")); d != "" {
			t.Errorf("%s (-want +got):\n%s", names, d)
		}
	}
	_, err = db.Closure("overlay", "sctp", "ip_vs_wrr")
	if !errors.Is(err, fs.ErrNotExist) || !strings.Contains(err.Error(), "sctp") || !strings.Contains(err.Error(), "ip_vs_wrr") {
		t.Errorf("modules that are not there: %v", err)
	}
}

func TestLoad_SaysWhatIsNotThere(t *testing.T) {
	if err := modules.LoadFrom(directory(t), "ip_vs_wrr"); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a module that is not there: %v", err)
	}
	if err := modules.LoadFrom(t.TempDir(), "ip_vs_wrr"); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("no lists: %v", err)
	}
}

func TestInUML(t *testing.T) { umltest.Run(t, "TestLoads") }

func TestLoads(t *testing.T) {
	if !umltest.Inside() {
		t.Skip("runs in user-mode Linux: see TestInUML")
	}
	var u unix.Utsname
	if err := unix.Uname(&u); err != nil {
		t.Fatal(err)
	}
	dir := filepath.Join("/usr/lib/uml/modules", unix.ByteSliceToString(u.Release[:]))
	for range 2 { // one that is loaded is no error
		if err := modules.LoadFrom(dir, "ip_vs_rr", "ip-vs-wrr"); err != nil {
			t.Fatal(err)
		}
	}
	b, err := os.ReadFile("/proc/modules")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"ip_vs ", "ip_vs_rr ", "ip_vs_wrr ", "nf_conntrack "} {
		if !strings.Contains(string(b), name) {
			t.Errorf("%s is not loaded", name)
		}
	}
}
