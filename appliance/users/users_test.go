package users

import (
	"log/slog"
	"path/filepath"
	"testing"
	"time"

	"skep/admin/api"
)

func TestList_SavesNewsAtOnceAndUsesNowAndThen(t *testing.T) {
	path, start := filepath.Join(t.TempDir(), "users"), time.Now()
	l, bob := Open(path, slog.Default()), api.UserCertificate{User: "bob", Issued: start, Expires: start.Add(time.Hour)}
	if err := l.add(bob, start); err != nil || len(Open(path, nil).listed()) != 1 {
		t.Fatalf("an unused certificate is not saved: %v", err)
	}
	for _, step := range [][2]time.Duration{{1, 1}, {2, 1}, {saveEvery + 1, saveEvery + 1}} {
		bob.LastUse = start.Add(step[0])
		err := l.add(bob, bob.LastUse)
		if saved := Open(path, nil).listed(); err != nil || len(saved) != 1 || !saved[0].LastUse.Equal(start.Add(step[1])) || !l.listed()[0].LastUse.Equal(bob.LastUse) {
			t.Errorf("after a use at %v: %v, %v", step[0], saved, err)
		}
	}
	later := bob.Expires.Add(keepEnded + 1)
	if err := l.add(api.UserCertificate{User: "eve", Expires: later}, later); err != nil || len(l.listed()) != 1 || l.listed()[0].User != "eve" {
		t.Errorf("got %v, %v", l.listed(), err)
	}
}
