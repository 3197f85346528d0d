package users_test

import (
	"maps"
	"os"
	"path/filepath"
	"testing"
	"time"

	"skep/appliance/users"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// open returns a list, and what it enforces at any time.
func open(t *testing.T, path string) (*users.Revocations, map[string]int64) {
	t.Helper()
	enforced := map[string]int64{}
	l, err := users.OpenRevocations(path, func(users map[string]time.Time) {
		clear(enforced)
		for user, at := range users {
			enforced[user] = at.UnixNano()
		}
	})
	check(t, err)
	return l, enforced
}

func TestList_OnlyGrowsAndOutlastsARestart(t *testing.T) {
	path := filepath.Join(t.TempDir(), "revoked")
	l, enforced := open(t, path)
	for _, users := range []map[string]int64{{"alice": 5, "bob": 5}, {"alice": 3}, nil, {"bob": 1<<62 + 1}} {
		check(t, l.Add(users))
	}
	_, restarted := open(t, path)
	for _, got := range []map[string]int64{enforced, l.All(), restarted} {
		if !maps.Equal(got, map[string]int64{"alice": 5, "bob": 1<<62 + 1}) {
			t.Errorf("got %v", got)
		}
	}
}

func TestList_HoldsWithoutItsDiskAndIsSavedLater(t *testing.T) {
	path, users := filepath.Join(t.TempDir(), "missing", "revoked"), map[string]int64{"alice": 5}
	l, enforced := open(t, path)
	if err := l.Add(users); err == nil || !maps.Equal(enforced, users) {
		t.Errorf("got %v, and %v is enforced", err, enforced)
	}
	check(t, os.Mkdir(filepath.Dir(path), 0o700))
	check(t, l.Add(nil))
	if _, enforced = open(t, path); !maps.Equal(enforced, users) {
		t.Errorf("after a restart: %v", enforced)
	}
}

func TestOpen_SetsADamagedFileAside(t *testing.T) {
	path := filepath.Join(t.TempDir(), "revoked")
	check(t, os.WriteFile(path, []byte(`{"alice":`), 0o600))
	l, _ := open(t, path)
	check(t, l.Add(map[string]int64{"bob": 1}))
	if text, _ := os.ReadFile(path + ".damaged"); string(text) != `{"alice":` {
		t.Errorf("set aside: %q", text)
	}
}
