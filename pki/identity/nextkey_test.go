package identity_test

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"skep/pki/identity"
	"skep/pki/seal"
)

func TestRule_AFullDiskOrAPowerCutOnlyDelaysARenewal(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	dir, unlockKey := t.TempDir(), seal.NewSecret()
	k, err := identity.Open(dir)
	check(err)
	check(k.Update(func(s *identity.State) error {
		s.Key = seal.Secret("the first key")
		return nil
	}))
	next, err := k.CreateNextKey()
	check(err)

	// The write of the certificate fails, all keys of the disk are replaced, and the power is cut.
	blocker := filepath.Join(dir, "keystore.tmp")
	check(os.Mkdir(blocker, 0o700))
	if k.FinishRenewal([]byte("certificate"), nil) == nil {
		t.Fatal("the write has succeeded")
	}
	check(os.Remove(blocker))
	check(k.Lock(unlockKey, 1))
	check(k.RetireDEKs())
	check(k.Close())
	k, err = identity.Unlock(dir, unlockKey)
	check(err)
	defer k.Close()

	stored, err := k.NextKey()
	if check(err); !bytes.Equal(stored, next) {
		t.Fatal("the next attempt would use another key")
	}
	file, err := os.ReadFile(filepath.Join(dir, "next-key"))
	check(err)
	check(k.FinishRenewal([]byte("certificate"), nil))
	if s := k.State(); !bytes.Equal(s.Key, next) || !s.StaleKey {
		t.Errorf("the key is another, or is not stale although the unlock key has changed since it was stored: %t", s.StaleKey)
	}
	check(os.WriteFile(filepath.Join(dir, "next-key"), file, 0o600)) // as after a crash before its removal
	if stored, err = k.NextKey(); stored != nil || err != nil {
		t.Errorf("the next renewal would reuse the key: %v", err)
	}
}
