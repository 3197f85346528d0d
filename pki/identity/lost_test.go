package identity_test

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"skep/pki/identity"
	"skep/pki/seal"
)

func TestKeystore_DistinguishesALostKeyFromALock(t *testing.T) {
	write := func(path string, b []byte) {
		t.Helper()
		if err := os.WriteFile(path, b, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for _, tt := range []struct {
		name   string
		damage func(kek string)
		want   string
	}{
		{"missing", func(kek string) { _ = os.Remove(kek) }, "DIR/kek is missing"},
		{"empty", func(kek string) { write(kek, nil) }, "DIR/kek is damaged: it has 0 bytes and not 32"},
		{"another", func(kek string) { write(kek, seal.NewSecret()) }, "the key in DIR/kek does not decrypt "},
	} {
		t.Run(tt.name, func(t *testing.T) {
			dir := t.TempDir()
			closeNow(t, open(t, dir))
			kek := filepath.Join(dir, "kek")
			good, err := os.ReadFile(kek)
			if err != nil {
				t.Fatal(err)
			}
			tt.damage(kek)
			_, err = identity.Open(dir)
			lost, ok := errors.AsType[*identity.LostKeyError](err)
			if !errors.Is(err, identity.ErrLocked) || !ok || !strings.HasPrefix(lost.Reason, strings.ReplaceAll(tt.want, "DIR", dir)) {
				t.Errorf("got %v", err)
			}
			write(kek, good)
			k := open(t, dir)
			key := seal.NewSecret()
			if err := k.Lock(key, 1); err != nil {
				t.Fatal(err)
			}
			closeNow(t, k)
			tt.damage(kek) // as a crash in the middle of the lock leaves it
			_, err = identity.Open(dir)
			if _, lost := errors.AsType[*identity.LostKeyError](err); !errors.Is(err, identity.ErrLocked) || lost {
				t.Errorf("locked: got %v", err)
			}
			if k, err = identity.Unlock(dir, key); err != nil {
				t.Fatal(err)
			}
			if err := k.Unlocked(2); err != nil {
				t.Fatal(err)
			}
			closeNow(t, k)
			closeNow(t, open(t, dir))
			if _, err := os.Stat(filepath.Join(dir, "locked")); !errors.Is(err, os.ErrNotExist) {
				t.Errorf("it goes on to say that it is locked: %v", err)
			}
		})
	}
}

// A stored keystore may be locked without a note that says so.
func TestKeystore_OpensOneThatWasLockedWithoutANote(t *testing.T) {
	dir, key := t.TempDir(), seal.NewSecret()
	k := open(t, dir)
	if err := k.Lock(key, 1); err != nil {
		t.Fatal(err)
	}
	closeNow(t, k)
	if err := os.Remove(filepath.Join(dir, "locked")); err != nil {
		t.Fatal(err)
	}
	if _, err := identity.Open(dir); !errors.Is(err, identity.ErrLocked) {
		t.Errorf("got %v", err)
	}
	k, err := identity.Unlock(dir, key)
	if err != nil {
		t.Fatal(err)
	}
	closeNow(t, k)
	_, err = identity.Open(dir)
	if _, lost := errors.AsType[*identity.LostKeyError](err); !errors.Is(err, identity.ErrLocked) || lost {
		t.Errorf("got %v", err)
	}
}

func TestPreUnlock_SetsDamagedFilesAside(t *testing.T) {
	for _, name := range []string{"front", "front.key"} {
		dir := t.TempDir()
		f := openPreUnlock(t, dir)
		if _, err := f.Server([]string{"n1"}, time.Now()); err != nil {
			t.Fatal(err)
		}
		if err := os.Truncate(filepath.Join(dir, name), 5); err != nil {
			t.Fatal(err)
		}
		f = openPreUnlock(t, dir)
		if !strings.HasPrefix(f.Lost(), filepath.Join(dir, name)+" was damaged") {
			t.Errorf("%s: got %q", name, f.Lost())
		}
		if kept, err := os.ReadFile(filepath.Join(dir, name+".damaged")); len(kept) != 5 {
			t.Errorf("%s: kept %d bytes: %v", name, len(kept), err)
		}
		if _, err := f.Server([]string{"n1"}, time.Now()); err != nil {
			t.Error(err)
		}
		if f = openPreUnlock(t, dir); f.Lost() != "" {
			t.Errorf("%s: once more: %q", name, f.Lost())
		}
	}
}

func TestPreUnlock_HasItsCertificateAgainWhenItsKeyTurnsUp(t *testing.T) {
	dir := t.TempDir()
	certificate := func() string {
		cert, err := openPreUnlock(t, dir).Server([]string{"n1"}, time.Now())
		if err != nil {
			t.Fatal(err)
		}
		return string(cert.Certificate[0])
	}
	move := func(from, to string) {
		if err := os.Rename(filepath.Join(dir, from), filepath.Join(dir, to)); err != nil {
			t.Fatal(err)
		}
	}
	pinned := certificate()
	for _, to := range []string{"saved", "lost"} { // the second time must not replace what the first kept
		move("front.key", to)
		if certificate() == pinned {
			t.Fatal("it opens without its key")
		}
	}
	move("saved", "front.key")
	move("front.damaged", "front")
	if certificate() != pinned {
		t.Error("it has another certificate")
	}
}
