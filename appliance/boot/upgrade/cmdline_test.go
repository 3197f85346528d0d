package upgrade_test

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"skep/appliance/boot/upgrade"
)

func TestParseCmdline(t *testing.T) {
	for text, want := range map[string]upgrade.Booted{
		"console=tty0 panic=10 skep.slot=A\n":   {Slot: a},
		"skep.slot=B skep.try=2":                {Slot: b, Trial: true},
		"console=ttyS0 skep.live=1":             {},
		"skep.slot=A skep.live=1 skep.try=1":    {},
		"BOOT_IMAGE=/vmlinuz root=UUID=1 quiet": {},
		"skep.slot=C":                           {},
	} {
		if got := upgrade.ParseCmdline(text); got != want {
			t.Errorf("%q: got %+v, want %+v", text, got, want)
		}
	}
}

func TestDetect_IsNoImageHere(t *testing.T) {
	if _, err := upgrade.Detect(); !errors.Is(err, upgrade.ErrNoImage) {
		t.Errorf("got %v", err)
	}
}

func TestPartition_IsFoundByItsName(t *testing.T) {
	disk := t.TempDir()
	for name, text := range map[string]string{
		"vda1": "MAJOR=254\nDEVNAME=vda1\nDEVTYPE=partition\nPARTN=1\nPARTNAME=SWARM-CONFIG\n",
		"vda3": "MAJOR=254\nDEVNAME=vda3\nDEVTYPE=partition\nPARTN=3\nPARTNAME=SWARM-ESP\n",
	} {
		if err := errors.Join(os.Mkdir(filepath.Join(disk, name), 0o755), os.WriteFile(filepath.Join(disk, name, "uevent"), []byte(text), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := upgrade.Partition(disk, "SWARM-ESP"); err != nil || got != "/dev/vda3" {
		t.Errorf("got %q, %v", got, err)
	}
	if got, err := upgrade.Partition(disk, "SWARM-DATA"); err == nil {
		t.Errorf("found %q", got)
	}
}
