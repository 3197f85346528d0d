package main

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"skep/admin/config"
	"skep/admin/osimage/gpt"
	"skep/appliance/boot/upgrade"
	"skep/store/needs"
)

func TestArchive_IsWhatCpioReads(t *testing.T) {
	var b bytes.Buffer
	a := newArchive(&b)
	a.device("dev/console", 0o600, 5, 1)
	a.file("etc/a/b", 0o640, []byte("hello"))
	a.file("etc/a/c", 0o755, nil)
	a.link("sbin/modprobe", "/init")
	a.dir("etc")
	if err := a.close(); err != nil {
		t.Fatal(err)
	}
	c := exec.CommandContext(t.Context(), needs.Program(t, "cpio"), "-tvn", "--quiet")
	c.Stdin, c.Env = &b, []string{"TZ=UTC", "LC_ALL=C"}
	out, err := c.CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	const want = `drwxr-xr-x   1 0        0               0 Jan  1  1970 dev
crw-------   1 0        0          5,   1 Jan  1  1970 dev/console
drwxr-xr-x   1 0        0               0 Jan  1  1970 etc
drwxr-xr-x   1 0        0               0 Jan  1  1970 etc/a
-rw-r-----   1 0        0               5 Jan  1  1970 etc/a/b
-rwxr-xr-x   1 0        0               0 Jan  1  1970 etc/a/c
drwxr-xr-x   1 0        0               0 Jan  1  1970 sbin
lrwxrwxrwx   1 0        0               5 Jan  1  1970 sbin/modprobe -> /init
`
	if string(out) != want {
		t.Errorf("got\n%s\nwant\n%s", out, want)
	}
	if a.memory != 4096 {
		t.Errorf("a short file and an empty one take %d bytes of memory; want one page", a.memory)
	}
}

// When iPXE has loaded an archive of 74 MiB, the kernel of such a machine has 148 MiB that are not reserved.
func TestFitsSmallMachine_AllowsHalfOfTheAvailableMemory(t *testing.T) {
	for unpacked, want := range map[int]bool{73: true, 75: false} {
		if got := fitsSmallMachine(74*mib, unpacked*mib); got != want {
			t.Errorf("%d MiB fit: %t", unpacked, got)
		}
	}
}

func TestFiles_AreAsTheirReadersWantThem(t *testing.T) {
	b := &builder{target: targets["amd64"]}
	if _, err := config.Parse(dos(b.text("swarm.yaml")), "swarm.yaml"); err != nil {
		t.Error(err)
	}
	for _, name := range []string{"grub.cfg", "iso.cfg", "early.cfg"} {
		path := filepath.Join(t.TempDir(), name)
		if err := os.WriteFile(path, b.text(name), 0o600); err != nil {
			t.Fatal(err)
		}
		if out, err := exec.CommandContext(t.Context(), needs.Program(t, "grub-script-check"), path).CombinedOutput(); err != nil {
			t.Errorf("%s: %v\n%s", name, err, out)
		}
	}
}

// A disk with a kernel that is none: what GRUB and the firmware look for is in its place.
func TestFat_HoldsWhatItIsGiven(t *testing.T) {
	t.Setenv("PATH", filepath.Dir(needs.Program(t, "mkfs.vfat"))+":"+os.Getenv("PATH"))
	needs.Program(t, "mcopy")
	b := builder{version: "v1", work: t.TempDir()}
	disk := filepath.Join(b.work, "disk")
	size := int64(275 * mib)
	table, err := b.partition(size)
	if err != nil {
		t.Fatal(err)
	}
	f, err := os.Create(disk)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if err := f.Truncate(size); err != nil {
		t.Fatal(err)
	}
	if err := table.Write(f); err != nil {
		t.Fatal(err)
	}
	env := string(upgrade.Slots{Slot: upgrade.SlotA}.Block())
	files := []file{{"EFI/BOOT/BOOTX64.EFI", []byte("shim")}, {"grub/grubenv", []byte(env)}, {"slotA/initrd.zst", []byte("a")}, {"slotB/", nil}}
	if err := b.fat(t.Context(), disk, table, *table.Find("SWARM-ESP"), "SWARMESP", "53574d02", files, "-F", "32", "-s", "4"); err != nil {
		t.Fatal(err)
	}
	again, err := gpt.Read(f, size, 512)
	if err != nil {
		t.Fatal(err) // the file system would lie on the table
	}
	start, _ := again.Extent(*again.Find("SWARM-ESP"))
	if start != 18*mib {
		t.Errorf("the ESP is at %d; the documents say 18 MiB", start)
	}
	for command, want := range map[string]string{
		"mtype ::/grub/grubenv": env,
		"mdir -/ -b ::/":        "::/EFI/\n::/grub/\n::/slotA/\n::/slotB/\n::/EFI/BOOT/\n::/EFI/BOOT/BOOTX64.EFI\n::/grub/grubenv\n::/slotA/initrd.zst\n",
	} {
		args := strings.Fields(command)
		args = append([]string{"-i", disk + "@@18M"}, args[1:]...)
		out, err := exec.CommandContext(t.Context(), strings.Fields(command)[0], args...).CombinedOutput()
		if err != nil || string(out) != want {
			t.Errorf("%s: got %q, %v; want %q", command, out, err, want)
		}
	}
}

func TestUTC_IsATimeZone(t *testing.T) {
	zone, err := time.LoadLocationFromTZData("", utc())
	if err != nil {
		t.Fatal(err)
	}
	if name, offset := epoch.In(zone).Zone(); name != "UTC" || offset != 0 {
		t.Errorf("got %s, %d seconds east", name, offset)
	}
}
