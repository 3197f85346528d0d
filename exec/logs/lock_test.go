package logs

import (
	"errors"
	"os"
	"testing"

	"golang.org/x/sys/unix"
)

// Readers that shared the lock could keep the shim from rotating, and so block the container's output.
func TestLockNames_IsNotShared(t *testing.T) {
	dir, err := os.Open(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	defer dir.Close()
	unlock, err := lockNames(dir.Name())
	if err != nil {
		t.Fatal(err)
	}
	defer unlock()
	if err = unix.Flock(int(dir.Fd()), unix.LOCK_SH|unix.LOCK_NB); !errors.Is(err, unix.EWOULDBLOCK) {
		t.Errorf("a second reader got %v; want it to wait", err)
	}
}
