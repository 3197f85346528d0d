package upgrade_test

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"skep/admin/osimage/gpt"
	"skep/appliance/boot/upgrade"
	"skep/net/link/umltest"
)

// bench is a directory in which a test makes media and disks.
type bench struct {
	t   *testing.T
	dir string
}

func (b bench) must(err error) {
	b.t.Helper()
	if err != nil {
		b.t.Fatal(err)
	}
}

func (b bench) run(line string) string {
	b.t.Helper()
	words := strings.Fields(line)
	c := exec.CommandContext(b.t.Context(), words[0], words[1:]...)
	c.Dir = b.dir
	// User-mode Linux loses the upper halves of the AVX registers, which glibc's memcpy would use.
	c.Env = append(os.Environ(), "GLIBC_TUNABLES="+os.Getenv("GLIBC_TUNABLES")+",-AVX_Fast_Unaligned_Load")
	out, err := c.CombinedOutput()
	if err != nil {
		b.t.Fatalf("%s: %v\n%s", line, err, out)
	}
	return strings.TrimSpace(string(out))
}

func (b bench) write(name string, data []byte) {
	b.t.Helper()
	path := filepath.Join(b.dir, name)
	b.must(errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, data, 0o600)))
}

// medium makes an ISO whose skeleton has partitions at 1 and 3 MiB, and returns its device.
func (b bench) medium() string {
	b.t.Helper()
	const skeleton = "iso/install/disk.img.zst" // it need not be compressed
	disk := make(memory, 6*mib)
	table, err := gpt.New(gpt.NamedGUID("disk"), int64(len(disk)), 512)
	b.must(err)
	for _, name := range []string{gpt.ConfigName, gpt.ESPName} {
		_, err = table.Add(gpt.Partition{Type: gpt.BasicData, ID: gpt.NamedGUID(name), Name: name}, 2*mib)
		b.must(err)
	}
	b.must(table.Write(disk))
	copy(disk, "boot code")
	b.write(skeleton, disk)
	b.write("iso/slotA/vmlinuz", []byte("kernel"))
	b.write("iso/slotA/initrd.zst", []byte("initramfs"))
	b.write("slotA/manifest.json", fmt.Appendf(nil, `{"version": "v1", "sha256": {"vmlinuz": "%x", "initrd.zst": "%x"}}`,
		sha256.Sum256([]byte("kernel")), sha256.Sum256([]byte("initramfs"))))
	b.run("mkfs.vfat --offset 2048 " + skeleton + " 2048")
	b.run("mkfs.vfat --offset 6144 " + skeleton + " 2048")
	b.run("mcopy -s -i " + skeleton + "@@3M slotA ::/")
	b.run("xorriso -as mkisofs -quiet -R -V SWARM -o skep.iso iso")
	return b.run("losetup --find --show skep.iso")
}

func TestInstallFromMedium_CountsOnlyWhenComplete(t *testing.T) {
	if !umltest.Inside() {
		t.Skip("runs in user-mode Linux: see TestInUML")
	}
	b := bench{t, t.TempDir()}
	b.write("disk", make([]byte, 8*mib))
	disk := b.run("losetup --find --show disk")
	install := func(disk string) error {
		return upgrade.InstallFromMedium(t.Context(), upgrade.Unattended{
			Disk: disk, NodeFile: b.dir + "/swarm.yaml", Beside: b.dir + "/beside", Mount: b.dir + "/mount",
		}, func(string) {})
	}
	if err := install(disk); !errors.Is(err, upgrade.ErrNoMedium) {
		t.Errorf("without a medium: %v", err)
	}
	medium := b.medium()
	for name, want := range map[string]string{medium: "is the installation medium", "sdz": `no disk "sdz"`, "..": "no disk", disk: "swarm.yaml: no such file"} {
		if err := install(name); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", name, err, want)
		}
	}
	b.write("large", make([]byte, 8*mib))
	large := b.run("losetup --find --show --sector-size 4096 large")
	forced := upgrade.Installation{Disk: large, Force: true, Image: strings.NewReader("")}
	for _, err := range []error{install(large), upgrade.Install(t.Context(), forced, func(string) {})} {
		if err == nil || !strings.Contains(err.Error(), "sectors of 4096 bytes") {
			t.Errorf("on a disk with large sectors: %v", err)
		}
	}
	// The try without a node file failed in its last step.
	b.write("swarm.yaml", []byte("hostname: one"))
	b.write("beside/keys/token", []byte("secret"))
	b.must(install(disk))
	if err := install(disk); !errors.Is(err, upgrade.ErrNotEmpty) {
		t.Errorf("on the installed disk: %v", err)
	}
	for file, want := range map[string]string{
		"1M ::/swarm.yaml": "hostname: one", "1M ::/keys/token": "secret",
		"3M ::/slotA/vmlinuz": "kernel", "3M ::/slotA/initrd.zst": "initramfs", "3M ::/skep-installed": "The ISO",
	} {
		if got := b.run("mtype -i disk@@" + file); !strings.HasPrefix(got, want) {
			t.Errorf("%s has %q, want %q", file, got, want)
		}
	}
	raw, err := os.ReadFile(b.dir + "/disk")
	b.must(err)
	table, err := gpt.Read(bytes.NewReader(raw), int64(len(raw)), 512)
	b.must(err)
	if table.Disk == gpt.NamedGUID("disk") || table.Find(gpt.ESPName).ID == gpt.NamedGUID(gpt.ESPName) {
		t.Error("the disk has the GUIDs of the skeleton")
	}
	if !bytes.HasPrefix(raw, []byte("boot code")) || !bytes.HasPrefix(raw[len(raw)-512:], []byte("EFI PART")) {
		t.Error("the boot code or the table's copy is missing")
	}
}
