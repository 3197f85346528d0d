package volumehost

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
)

func TestDisksUnder_LooksThroughPartitionsAndMappedDevices(t *testing.T) {
	sys := t.TempDir()
	var err error
	for _, partition := range []string{"sda/sda1", "sda/sda2", "sdb/sdb1", "md0/md0p1"} {
		err = errors.Join(err, os.MkdirAll(filepath.Join(sys, partition, "partition"), 0o700))
	}
	for _, link := range [][2]string{{"dm-0", "sda/sda2"}, {"dm-1", "dm-0"}, {"md0", "sda/sda1"}, {"md0", "sdb/sdb1"}} {
		lower := filepath.Join(sys, link[0], "slaves")
		err = errors.Join(err, os.MkdirAll(lower, 0o700), os.Symlink(filepath.Join(sys, link[1]), filepath.Join(lower, filepath.Base(link[1]))))
	}
	if err != nil {
		t.Fatal(err)
	}
	for device, want := range map[string]string{"sdb": "[sdb]", "sda/sda1": "[sda]", "dm-1": "[sda]", "md0/md0p1": "[sda sdb]", "0:42": "[]"} {
		if got := fmt.Sprint(disksUnder(filepath.Join(sys, device))); got != want {
			t.Errorf("%s is on %s, want %s", device, got, want)
		}
	}
}
