package seed

import (
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestWatcher_NoticesAnEditThatKeepsSizeAndTime(t *testing.T) {
	dir := t.TempDir()
	write := func(text string) {
		t.Helper()
		name, fixed := filepath.Join(dir, "index.html"), time.Unix(1600000000, 0)
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.Chtimes(name, fixed, fixed); err != nil {
			t.Fatal(err)
		}
	}
	write("image")
	var w Watcher
	if w.Unchanged(t.Context(), dir) {
		t.Error("a volume without a seed is unchanged")
	}
	s, err := Of(t.Context(), dir, "id", nil)
	if err != nil {
		t.Fatal(err)
	}
	s.Store(dir)
	if !w.Unchanged(t.Context(), dir) {
		t.Error("the image's files count as changed")
	}
	if stamp := s.stamp(t.Context(), dir, time.Now().Add(time.Minute)); stamp == "" {
		t.Error("files that have settled would be read each time")
	}
	write("tasks")
	if w.Unchanged(t.Context(), dir) {
		t.Error("the edit was not noticed")
	}
}
