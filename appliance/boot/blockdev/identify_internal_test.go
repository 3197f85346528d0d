package blockdev

import (
	"strings"
	"testing"

	"skep/admin/config"
)

func TestDesignator_NamesTheUnit(t *testing.T) {
	const (
		header = "\x00\x83\x00\x00"
		naa    = "\x01\x03\x00\x08\x60\x02\x24\x80\x01\x02\x03\x04"
	)
	for name, c := range map[string]struct{ page, want string }{
		"Proxmox":        {header + "\x02\x00\x00\x0bdrive-scsi1" + naa, "drive-scsi1"},
		"Hyper-V":        {header + "\x01\x01\x00\x04MSFT" + naa, "6002248001020304"},
		"a port's first": {header + "\x61\x93\x00\x08\x50\x00\x00\x00\x00\x00\x00\x01" + naa, "6002248001020304"},
		"blanks":         {header + "\x02\x00\x00\x02  " + naa, "6002248001020304"},
		"cut off":        {header + naa[:7], ""},
		"no page":        {"", ""},
	} {
		if got := designator([]byte(c.page)); got != c.want {
			t.Errorf("%s: got %q; want %q", name, got, c.want)
		}
	}
}

func TestFind_TakesUdevsNames(t *testing.T) {
	all := []Device{{Name: "sda", Serial: "drive-scsi1"}, {Name: "sdb", Serial: "6002"}, {Name: "vda", Serial: "1"}, {Name: "vdb", Serial: "31"}, {Name: "vdc"}}
	for id, want := range map[string]string{
		"scsi-0QEMU_QEMU_HARDDISK_drive-scsi1": "sda", "wwn-0x6002": "sdb", "scsi-36002": "sdb", "virtio-31": "vdb", "virtio-": "",
	} {
		if d, _ := Find(all, config.Disk{Path: "/dev/disk/by-id/" + id}); d.Name != want {
			t.Errorf("%s: got %q; want %q", id, d.Name, want)
		}
	}
}

func TestFind_KeepsDisksOnTheirDirectories(t *testing.T) {
	a, b := config.Disk{Path: "/dev/sdb", Mount: "/mnt/a"}, config.Disk{Path: "/dev/sdc", Mount: "/mnt/b"}
	bySerial, moved := config.Disk{Serial: "S", Mount: "/mnt/s"}, config.Disk{Path: "/dev/sdc", Mount: "/mnt/a"}
	labelled := func(name, label string) Device {
		return Device{Name: name, Content: Content{Kind: "ext4", Label: label}}
	}
	for name, c := range map[string]struct {
		all     []Device
		entries []config.Disk // the first is looked for
		want    string
	}{
		"swapped":               {[]Device{labelled("sdb", LabelFor(b)), labelled("sdc", LabelFor(a))}, []config.Disk{a, b}, "sdc"},
		"of an earlier version": {[]Device{labelled("sdb", OwnLabel), labelled("sdc", OwnLabel)}, []config.Disk{a, b}, "sdb"},
		"cloned":                {[]Device{labelled("sda", LabelFor(a)), labelled("sdb", LabelFor(a))}, []config.Disk{a}, "sdb"},
		"another path":          {[]Device{labelled("sdb", LabelFor(a)), labelled("sdc", LabelFor(b))}, []config.Disk{moved}, "sdc"},
		"by the common label":   {[]Device{labelled("sdb", LabelFor(a))}, []config.Disk{{Label: OwnLabel, Mount: "/mnt/a"}}, "sdb"},
		"missing":               {[]Device{labelled("sdb", LabelFor(b))}, []config.Disk{a, b}, "sdb is now the disk for /mnt/b"},
		"missing, and a serial": {[]Device{{Name: "sdb", Serial: "S"}}, []config.Disk{a, bySerial}, "sdb is now the disk for /mnt/s"},
	} {
		d, _ := Find(c.all, c.entries[0])
		got := d.Name
		if err := CheckNotTaken(c.all, c.entries[0], c.entries); err != nil {
			got, _, _ = strings.Cut(err.Error(), ";")
		}
		if got != c.want {
			t.Errorf("%s: got %q; want %q", name, got, c.want)
		}
	}
	if label := LabelFor(a); len(label) != 16 {
		t.Errorf("the label is %q; ext4 has room for 16 bytes", label)
	}
}
