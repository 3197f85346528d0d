package nodeadd

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"
)

func TestInstallScript_SeesTheLockOfDpkg(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("DPKG_ADMINDIR", dir)
	isLocked := func() bool { return exec.Command("sh", "-ec", installScript, "sh", "locked", "deb").Run() == nil }
	for _, name := range []string{"lock-frontend", "lock"} {
		f, err := os.Create(filepath.Join(dir, name))
		if err != nil {
			t.Fatal(err)
		}
		if isLocked() {
			t.Errorf("%s counts as locked before it is", name)
		}
		if err = unix.FcntlFlock(f.Fd(), unix.F_SETLK, &unix.Flock_t{Type: unix.F_WRLCK}); err != nil {
			t.Fatal(err)
		}
		if !isLocked() {
			t.Errorf("the lock on %s is not seen", name)
		}
		_ = f.Close()
	}
}

func TestInstallation_WaitsOnlyWhileTheLockIsHeld(t *testing.T) {
	errHeld, errBroken := errors.New("in words that change"), errors.New("broken package")
	for name, tt := range map[string]struct {
		held, wantWait time.Duration
		// isTakenLate is set if the other program starts between the test and the installation.
		isTakenLate     bool
		result, wantErr error
	}{
		"free":       {},
		"broken":     {result: errBroken, wantErr: errBroken},
		"held":       {held: time.Minute, wantWait: time.Minute},
		"taken late": {held: time.Minute, isTakenLate: true, wantWait: time.Minute},
		"for ever":   {held: time.Hour, wantWait: lockTimeout, wantErr: errHeld},
	} {
		synctest.Test(t, func(t *testing.T) {
			start, isTaken, hasSaidSo := time.Now(), !tt.isTakenLate, false
			i := installation{isLocked: func() bool { return isTaken && time.Since(start) < tt.held }, waiting: func() { hasSaidSo = true }}
			i.install = func() error {
				isTaken = true
				if i.isLocked() {
					return errHeld
				}
				return tt.result
			}
			err := i.run(t.Context())
			if waited := time.Since(start); !errors.Is(err, tt.wantErr) || waited != tt.wantWait || hasSaidSo != (waited > 0) {
				t.Errorf("%s: got %v after %s; said that it waits: %t", name, err, waited, hasSaidSo)
			}
		})
	}
}
