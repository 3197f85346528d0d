package blockdev_test

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"skep/admin/config"
	"skep/appliance/boot/blockdev"
	"skep/store/needs"
)

func TestMountOptions_NameAllDevicesOfAMirror(t *testing.T) {
	const script = `truncate -s 200M a b other && $0 -q -L tank -d raid1 -m raid1 a b && $0 -q -L tank other && ln a clone`
	mkfs := exec.CommandContext(t.Context(), "sh", "-c", script, needs.Program(t, "mkfs.btrfs"))
	mkfs.Dir = t.TempDir()
	if out, err := mkfs.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	byLabel, bySerial := config.Disk{Label: "tank"}, config.Disk{Serial: "b"}
	for _, c := range []struct {
		present, options, refusal string
		disk                      config.Disk
	}{
		{present: "a b", disk: byLabel, options: "device=/dev/a,device=/dev/b"},
		{present: "a b other", disk: bySerial, options: "device=/dev/a,device=/dev/b"},
		{present: "other", disk: byLabel},
		{present: "b", disk: byLabel, refusal: "has 2 devices, but this machine has only /dev/b"},
		{present: "a other", disk: byLabel, refusal: "both a and other"},
		{present: "a b clone", disk: bySerial, refusal: "is a clone"},
	} {
		var all []blockdev.Device
		for name := range strings.FieldsSeq(c.present) {
			f, err := os.Open(mkfs.Dir + "/" + name)
			check(t, err)
			all = append(all, blockdev.Device{Name: name, Serial: name, Content: blockdev.Probe(f)})
			check(t, f.Close())
		}
		options := ""
		d, err := blockdev.ToMount(all, c.disk, "")
		if err == nil {
			options, err = blockdev.MountOptions(all, d)
		}
		if options != c.options || (err == nil) != (c.refusal == "") || err != nil && !strings.Contains(err.Error(), c.refusal) {
			t.Errorf("%s of %s: got %q, %v", c.disk, c.present, options, err)
		}
	}
}
