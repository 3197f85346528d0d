package osimage_test

import (
	"os"
	"strings"
	"testing"

	"skep/admin/osimage"
)

func read(t *testing.T, dir, kind string) string {
	t.Helper()
	var b strings.Builder
	if err := osimage.CopyLog(&b, dir, kind); err != nil {
		t.Fatal(err)
	}
	return b.String()
}

func TestAdd_KeepsTheEnd(t *testing.T) {
	dir := t.TempDir() + "/new"
	if got := read(t, dir, "node"); got != "" {
		t.Errorf("got %q of a machine that said nothing", got)
	}
	line := strings.Repeat("x", 1<<10)
	for range 3 << 10 {
		if err := osimage.AddLog(dir, line); err != nil {
			t.Fatal(err)
		}
	}
	if err := osimage.AddLog(dir, "the last"); err != nil {
		t.Fatal(err)
	}
	if got := read(t, dir, "node"); len(got) < 1<<20 || len(got) > 2<<20+2<<10 || !strings.HasSuffix(got, line+"\nthe last\n") {
		t.Errorf("got %d bytes, the last are %q", len(got), got[len(got)-20:])
	}
}

func TestKeep_RemovesTheOldestReports(t *testing.T) {
	dir := t.TempDir()
	for range 60 {
		if err := osimage.KeepLog(dir, "node", []byte("exit code 2\n")); err != nil {
			t.Fatal(err)
		}
	}
	got := read(t, dir, "crashes")
	entries, err := os.ReadDir(dir + "/crash")
	if err != nil || len(entries) > 50 || strings.Count(got, "-node <==\nexit code 2\n") != len(entries) {
		t.Errorf("%d reports: %v\n%s", len(entries), err, got)
	}
}
