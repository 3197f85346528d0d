package folders

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

func TestPlan_RefusesFilesThatADatabaseHasLocked(t *testing.T) {
	// These kinds of lock also conflict with those of their own process.
	t.Run("fcntl", func(t *testing.T) {
		refusesWhileLocked(t, func(fd uintptr) error {
			return unix.FcntlFlock(fd, unix.F_OFD_SETLK, &unix.Flock_t{Type: unix.F_WRLCK})
		})
	})
	t.Run("flock", func(t *testing.T) {
		refusesWhileLocked(t, func(fd uintptr) error { return unix.Flock(int(fd), unix.LOCK_EX) })
	})
}

func refusesWhileLocked(t *testing.T, lock func(fd uintptr) error) {
	t.Helper()
	w := world{dir: newFolder(t)}
	path := filepath.Join(w.dir, "data", "LOCK")
	put(t, path, nil)
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if got := w.outcome(t, web("./data:/d")); strings.Contains(got, "refused") {
		t.Errorf("before it is locked: %s", got)
	}
	if err = lock(f.Fd()); err != nil {
		t.Fatal(err)
	}
	if got := w.outcome(t, web("./data:/d")); !strings.Contains(got, "LOCK belongs to a running database") {
		t.Errorf("while it is locked: %s", got)
	}
}
