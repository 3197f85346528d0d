package folders

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

func TestPlan_RefusesFilesThatADatabaseHasLocked(t *testing.T) {
	w := world{dir: newFolder(t)}
	path := filepath.Join(w.dir, "data", "LOCK")
	put(t, path, nil)
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	// This kind of lock also conflicts with those of its own process.
	if err = unix.FcntlFlock(f.Fd(), unix.F_OFD_SETLK, &unix.Flock_t{Type: unix.F_WRLCK}); err != nil {
		t.Fatal(err)
	}
	if got := w.outcome(t, web("./data:/d")); !strings.Contains(got, "LOCK belongs to a running database") {
		t.Errorf("while it is locked: %s", got)
	}
	if err = f.Close(); err != nil {
		t.Fatal(err)
	}
	if got := w.outcome(t, web("./data:/d")); strings.Contains(got, "refused") {
		t.Errorf("afterwards: %s", got)
	}
}
