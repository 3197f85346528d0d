package hostos_test

import (
	"errors"
	"os"
	"testing"

	"golang.org/x/sys/unix"

	"skep/appliance/hostos"
	"skep/store/needs"
)

func TestReserve_IsGivenUpOnlyOnAFullDisk(t *testing.T) {
	needs.Root(t)
	dir := t.TempDir()
	if err := unix.Mount("tmpfs", dir, "tmpfs", 0, "size=1g"); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = unix.Unmount(dir, 0) }()
	f := hostos.ReserveFile(dir + "/reserve")
	exists := func() bool { _, err := os.Stat(string(f)); return err == nil }
	if err := errors.Join(f.Make(), f.Release()); err != nil || !exists() {
		t.Fatalf("there is no reserve on an empty disk: %v", err)
	}
	write := func() error { return os.WriteFile(dir+"/container", []byte("x"), 0o600) }
	if err := unix.Mount("", dir, "", unix.MS_REMOUNT, "size=64m"); err != nil || write() == nil {
		t.Fatalf("the disk is not full: %v", err)
	}
	if err := errors.Join(f.Release(), f.Make(), write()); err != nil || exists() {
		t.Errorf("the reserve was not given up: %v", err)
	}
}
