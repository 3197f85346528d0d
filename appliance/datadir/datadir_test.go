package datadir

import (
	"os"
	"strings"
	"testing"

	"skep/pki/identity"
)

func TestDataDir_ScopeFollowsItsPath(t *testing.T) {
	a, b := &Dir{path: "/one"}, &Dir{path: "/other"}
	if len(a.Scope()) != 6 || a.Scope() == b.Scope() || a.Scope() != (&Dir{path: "/one"}).Scope() {
		t.Errorf("got %q and %q", a.Scope(), b.Scope())
	}
	if got := b.Join("raft", "log"); got != "/other/raft/log" {
		t.Errorf("got %q", got)
	}
}

func TestDataDir_ThatLostItsKeystoreIsNotTouched(t *testing.T) {
	d := &Dir{path: t.TempDir()}
	open := func() error {
		keys, err := d.OpenKeystore()
		if err == nil {
			err = keys.Close()
		}
		return err
	}
	if err := open(); err != nil {
		t.Fatalf("an empty directory: %v", err)
	}
	if err := os.Mkdir(d.Join("audit"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := open(); err != nil {
		t.Errorf("its own: %v", err)
	}
	if err := os.Rename(d.Join("keystore"), d.Join("saved")); err != nil {
		t.Fatal(err)
	}
	if err := open(); err == nil || !strings.Contains(err.Error(), "has no keystore, so the data in audit cannot be decrypted") {
		t.Errorf("without a keystore: %v", err)
	}
	if has, err := identity.Exists(d.path); has || err != nil {
		t.Errorf("it has a new keystore: %v", err)
	}
	if err := os.Rename(d.Join("saved"), d.Join("keystore")); err != nil {
		t.Fatal(err)
	}
	if err := open(); err != nil {
		t.Errorf("with it again: %v", err)
	}
}
