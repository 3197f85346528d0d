package admin_test

import (
	"crypto/rand"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"skep/admin"
	"skep/store/needs"
)

// TestAudit_WaitsForRoom appends on a full file system of 64 KiB.
func TestAudit_WaitsForRoom(t *testing.T) {
	needs.Root(t)
	dir := t.TempDir()
	if err := unix.Mount("tmpfs", dir, "tmpfs", 0, "size=64k"); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = unix.Unmount(dir, unix.MNT_DETACH) })
	path, fill := filepath.Join(dir, "audit"), filepath.Join(dir, "fill")
	audit, err := admin.OpenAudit(path, plainSealer{})
	if err != nil {
		t.Fatal(err)
	}
	if err = os.WriteFile(fill, make([]byte, 128<<10), 0o600); !errors.Is(err, unix.ENOSPC) {
		t.Fatalf("the disk is not full: %v", err)
	}
	const many = 100
	for range many {
		if err = audit.Append(admin.Record{Object: rand.Text(), Status: 200}); err != nil {
			t.Fatal(err)
		}
	}
	if err = os.Remove(fill); err != nil {
		t.Fatal(err)
	}
	if err = errors.Join(audit.Append(admin.Record{Object: "last"}), audit.Close()); err != nil {
		t.Fatal(err)
	}
	if got := records(t, path); len(got) != many+1 || got[many].Object != "last" {
		t.Errorf("%d records", len(got))
	}
}

func TestAudit_BeginsOnAFullDisk(t *testing.T) {
	needs.Root(t)
	dir := t.TempDir()
	if err := unix.Mount("tmpfs", dir, "tmpfs", 0, "nr_inodes=1"); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = unix.Unmount(dir, unix.MNT_DETACH) })
	path := filepath.Join(dir, "audit")
	audit, err := admin.OpenAudit(path, plainSealer{})
	if err != nil {
		t.Fatal(err)
	}
	err = errors.Join(audit.Append(admin.Record{Object: "unlock"}), unix.Mount("", dir, "", unix.MS_REMOUNT, "nr_inodes=10"), audit.Close())
	if err != nil {
		t.Fatal(err)
	}
	if got := records(t, path); len(got) != 1 || got[0].Object != "unlock" {
		t.Errorf("got %+v", got)
	}
}
