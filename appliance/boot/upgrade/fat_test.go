package upgrade_test

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"skep/appliance/boot/upgrade"
	"skep/net/link/umltest"
	"skep/store/needs"
)

// TestInUML has a kernel that knows FAT, which the machine's own may not.
func TestInUML(t *testing.T) {
	needs.Root(t) // the loop device is in the machine's /dev
	for _, tool := range []string{"mkfs.vfat", "mcopy", "grub-editenv", "fsck.vfat", "xorriso"} {
		needs.Program(t, tool)
	}
	umltest.Run(t, "TestUpdate_OnTheFAT|TestInstallFromMedium", "isofs", "vfat", "nls_cp437", "nls_ascii", "nls_utf8", "loop")
}

// TestUpdate_OnTheFATOfADiskImage makes the ESP as the image has it, and looks at
// it afterwards with the tools of others.
func TestUpdate_OnTheFATOfADiskImage(t *testing.T) {
	if !umltest.Inside() {
		t.Skip("runs in user-mode Linux: see TestInUML")
	}
	m := newMachine(t)
	image, at := filepath.Join(m.dir, "esp.img"), filepath.Join(m.dir, "esp")
	run := func(name string, args ...string) string {
		t.Helper()
		out, err := exec.CommandContext(t.Context(), name, args...).CombinedOutput()
		if err != nil {
			t.Fatalf("%s %s: %v\n%s", name, strings.Join(args, " "), err, out)
		}
		return string(out)
	}
	run("mkfs.vfat", "-C", "-F", "32", "-s", "1", "-n", "SWARMESP", image, "40960")
	run("mcopy", "-s", "-i", image, filepath.Join(string(m.esp), "grub"), filepath.Join(string(m.esp), "slotA"), "::/")
	if err := os.Mkdir(at, 0o700); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.CommandContext(t.Context(), "mount", "-o", "loop,umask=0077", image, at).CombinedOutput(); err != nil {
		t.Fatalf("mount: %v\n%s", err, out)
	}
	unmount := func() {
		t.Helper()
		if at != "" {
			run("umount", at)
			at = ""
		}
	}
	t.Cleanup(func() {
		if at != "" {
			_ = exec.CommandContext(context.WithoutCancel(t.Context()), "umount", at).Run()
		}
	})
	m.volume = upgrade.ESP(at)
	if err := m.update(m.runs(upgrade.SlotA, false), m.bundle("v2")); err != nil {
		t.Fatal(err)
	}
	for _, text := range []string{"old loader", "new loader"} {
		if err := m.volume.Replace("BOOTX64.EFI", []byte(text)); err != nil {
			t.Fatal(err)
		}
	}
	unmount()
	run("fsck.vfat", "-n", image)
	for name, want := range map[string]string{
		"slotA/vmlinuz": "kernel v1", "slotA/initrd.zst": "initramfs v1", "slotB/vmlinuz": "kernel v2", "slotB/initrd.zst": "initramfs v2",
		"BOOTX64.EFI": "new loader",
	} {
		if got := run("mtype", "-i", image, "::/"+name); got != want {
			t.Errorf("%s has %q, want %q", name, got, want)
		}
	}
	env := filepath.Join(m.dir, "grubenv")
	run("mcopy", "-i", image, "::/grub/grubenv", env)
	if got := run("grub-editenv", env, "list"); got != "slot=A\ntry=B\ntries=3\n" {
		t.Errorf("GRUB reads %q", got)
	}
}

func TestMain(m *testing.M) {
	umltest.Main(m, func(m *testing.M) { m.Run() })
}
