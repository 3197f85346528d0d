package blockdev_test

import (
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"skep/admin/config"
	"skep/appliance/boot/blockdev"
	"skep/store/needs"
)

const size = 300 << 20

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// device returns a device that is a sparse file, after prepare has written to it.
func device(t *testing.T, size int64, prepare func(*os.File)) blockdev.Device {
	t.Helper()
	f, err := os.Create(filepath.Join(t.TempDir(), "disk"))
	check(t, err)
	defer func() { _ = f.Close() }()
	check(t, f.Truncate(size))
	prepare(f)
	return blockdev.Device{Name: ".." + f.Name(), Size: size, Serial: "S1", Content: blockdev.Probe(f)}
}

func write(t *testing.T, at int64, data string) func(*os.File) {
	t.Helper()
	return func(f *os.File) {
		_, err := f.WriteAt([]byte(data), at)
		check(t, err)
	}
}

func TestProbe_KnowsWhatRealProgramsWrite(t *testing.T) {
	const iso = "xorriso -as mkisofs -V cidata -o DISK "
	for _, c := range []struct {
		command, input, kind, label string
		mounted                     bool
	}{
		{command: "mkfs.ext4 -q -L sixteen-letters. -O ^has_journal DISK", kind: "ext4", label: "sixteen-letters.", mounted: true},
		{command: "mkfs.vfat -F 16 -n CIDATA DISK", kind: "vfat", label: "CIDATA", mounted: true},
		{command: "mkfs.vfat -F 32 -n DATA DISK", kind: "vfat", label: "DATA", mounted: true},
		{command: "mkfs.vfat DISK", kind: "vfat", mounted: true},
		{command: "sfdisk DISK", input: "label: gpt\n", kind: "gpt"},
		{command: "sfdisk DISK", input: "label: dos\n", kind: "mbr"},
		{command: iso + "DIR", kind: "iso9660", label: "cidata"},
		{command: iso + "-append_partition 2 0xef DIR/esp -appended_part_as_gpt DIR", kind: "iso9660", label: "cidata"},
		{command: "cryptsetup luksFormat -q --disable-locks --pbkdf pbkdf2 --pbkdf-force-iterations 1000 DISK", input: "key\n", kind: "luks"},
		{command: "mkswap DISK"},
	} {
		t.Run(c.command, func(t *testing.T) {
			d := device(t, size, func(f *os.File) {
				dir := t.TempDir()
				check(t, os.WriteFile(filepath.Join(dir, "esp"), make([]byte, 4096), 0o600))
				args := strings.Fields(c.command)
				for i := range args {
					args[i] = strings.NewReplacer("DISK", f.Name(), "DIR", dir).Replace(args[i])
				}
				cmd := exec.CommandContext(t.Context(), needs.Program(t, args[0]), args[1:]...)
				cmd.Stdin = strings.NewReader(c.input)
				if out, err := cmd.CombinedOutput(); err != nil {
					t.Fatalf("%v\n%s", err, out)
				}
			})
			if d.Kind != c.kind || d.Label != c.label || d.Empty() {
				t.Errorf("got %+v, empty: %v; want %s %q", d.Content, d.Empty(), c.kind, c.label)
			}
			if _, err := blockdev.ToMount([]blockdev.Device{d}, config.Disk{Serial: "S1"}, ""); (err == nil) != c.mounted {
				t.Errorf("ToMount: %v", err)
			}
		})
	}
}

func TestToMount_FormatsOnlyEmptyDisks(t *testing.T) {
	unfinished := func(f *os.File) {
		check(t, blockdev.FormatExt4(f))
		write(t, 0, string(make([]byte, 4096)))(f)
	}
	for _, c := range []struct {
		name   string
		device blockdev.Device
		empty  bool
	}{
		{name: "zeros", device: device(t, size, func(*os.File) {}), empty: true},
		{name: "an interrupted formatting", device: device(t, size, unfinished), empty: true},
		{name: "Btrfs over that", device: device(t, size, func(f *os.File) { unfinished(f); write(t, 65600, "_BHRfS_M")(f) })},
		{name: "the first byte", device: device(t, size, write(t, 0, "x"))},
		{name: "the last byte", device: device(t, size, write(t, size-1, "x"))},
		{name: "data behind wiped headers", device: device(t, size, write(t, 100<<20, strings.Repeat("x", 2<<20)))},
		{name: "a tiny disk with data", device: device(t, 4096, write(t, 0, "x"))},
		{name: "a disk that cannot be read", device: blockdev.Device{Name: ".." + t.TempDir(), Size: size, Serial: "S1"}},
	} {
		d, err := blockdev.ToMount([]blockdev.Device{c.device}, config.Disk{Serial: "S1"}, "vda")
		if formats := err == nil && d.Kind == ""; formats != c.empty || c.device.Empty() != c.empty {
			t.Errorf("%s: formatted: %v, empty: %v, error: %v", c.name, formats, c.device.Empty(), err)
		}
	}
}

func TestToMount_FormatsRandomBytesOnlyIfTheNodeFileSaysSo(t *testing.T) {
	noise := make([]byte, 8<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(noise) // it cannot fail
	random := write(t, 0, string(noise))
	damaged := func(f *os.File) {
		random(f)
		check(t, blockdev.FormatExt4(f))
		check(t, blockdev.EraseExt4(f, 0))
	}
	for _, c := range []struct {
		name, blank string
		prepare     func(*os.File)
		refusal     string
	}{
		{name: "a new volume", blank: config.BlankRandom, prepare: random},
		{name: "without the key", prepare: random, refusal: "add 'blank: random'"},
		{name: "encrypted without a header", prepare: random, refusal: "would be erased"},
		{name: "a file system without superblocks", blank: config.BlankRandom, prepare: damaged, refusal: "contains data"},
		{name: "LUKS", blank: config.BlankRandom, prepare: func(f *os.File) { random(f); write(t, 0, "LUKS\xba\xbe"+string(make([]byte, 500)))(f) }, refusal: "contains data"},
	} {
		d, err := blockdev.ToMount([]blockdev.Device{device(t, size, c.prepare)}, config.Disk{Serial: "S1", Blank: c.blank}, "vda")
		if d.Kind != "" && err == nil || (err == nil) != (c.refusal == "") || err != nil && !strings.Contains(err.Error(), c.refusal) {
			t.Errorf("%s: %+v, %v", c.name, d.Content, err)
		}
	}
}

func machine() []blockdev.Device {
	ext4 := func(label string) blockdev.Content { return blockdev.Content{Kind: "ext4", Label: label} }
	return []blockdev.Device{
		{Name: "vda", Serial: "SYS"},
		{Name: "vda1", Parent: "vda", Content: ext4("SWARMDATA")},
		{Name: "vdb", Serial: "ONE"},
		{Name: "vdb1", Parent: "vdb", Content: ext4("one")},
		{Name: "vdc", Serial: "TWO"},
		{Name: "vdc1", Parent: "vdc", Content: ext4("twin")},
		{Name: "vdc2", Parent: "vdc", Content: ext4("twin")},
		{Name: "vdd", Serial: "SAME", Content: ext4("whole")},
		{Name: "vde", Serial: "SAME"},
	}
}

func TestToMount_ChoosesOneDevice(t *testing.T) {
	for _, c := range []struct {
		want          config.Disk
		name, refusal string
	}{
		{want: config.Disk{Serial: "ONE"}, name: "vdb1"},
		{want: config.Disk{Label: "whole"}, name: "vdd"},
		{want: config.Disk{Path: "/dev/vdc2"}, name: "vdc2"},
		{want: config.Disk{Path: "/dev/disk/by-label/one"}, name: "vdb1"},
		{want: config.Disk{Path: "/dev/disk/by-id/virtio-ONE"}, name: "vdb1"},
		{want: config.Disk{Path: "/dev/disk/by-id/virtio-NONE"}, refusal: "has no disk"},
		{want: config.Disk{Path: "/dev/disk/by-label/"}, refusal: "has no disk"},
		{want: config.Disk{Serial: "SYS"}, refusal: "holds the OS image"},
		{want: config.Disk{Label: "SWARMDATA"}, refusal: "holds the OS image"},
		{want: config.Disk{Serial: "TWO"}, refusal: "/dev/vdc1, /dev/vdc2"},
		{want: config.Disk{Label: "twin"}, refusal: "both vdc1 and vdc2"},
		{want: config.Disk{Serial: "SAME"}, refusal: "both vdd and vde"},
	} {
		d, err := blockdev.ToMount(machine(), c.want, "vda")
		if err == nil && d.Name != c.name || err != nil && (c.refusal == "" || !strings.Contains(err.Error(), c.refusal)) {
			t.Errorf("%s: got %s, %v; want %s%s", c.want, d.Name, err, c.name, c.refusal)
		}
	}
}

func TestFindWhole(t *testing.T) {
	for name, want := range map[string]string{"vdb": "vdb", "/dev/vdb": "vdb", "ONE": "vdb", "vdb1": "", "SAME": "", "": ""} {
		if d, err := blockdev.FindWhole(machine(), name); d.Name != want || (err == nil) != (want != "") {
			t.Errorf("%q: got %q, %v; want %q", name, d.Name, err, want)
		}
	}
}
