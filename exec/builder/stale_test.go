package builder

import (
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestOutdateFixedTimes_ChangesOnlyTimesWithoutAFraction(t *testing.T) {
	dir, outside := t.TempDir(), filepath.Join(t.TempDir(), "outside")
	fixed, exact := time.Unix(1600000000, 0), time.Unix(1600000000, 123456789)
	files := []struct {
		name     string
		time     time.Time
		wantSame bool
	}{
		{name: filepath.Join(dir, "fixed"), time: fixed},
		{name: filepath.Join(dir, "exact"), time: exact, wantSame: true},
		{name: outside, time: fixed, wantSame: true},
	}
	for _, f := range files {
		if err := os.WriteFile(f.name, nil, 0o400); err != nil {
			t.Fatal(err)
		}
		if err := os.Chtimes(f.name, f.time, f.time); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Symlink(outside, filepath.Join(dir, "link")); err != nil {
		t.Fatal(err)
	}
	if err := outdateFixedTimes(dir); err != nil {
		t.Fatal(err)
	}
	for _, f := range files {
		if info, err := os.Stat(f.name); err != nil || info.ModTime().Equal(f.time) != f.wantSame {
			t.Errorf("%s: got %v, %v", f.name, info.ModTime(), err)
		}
	}
}
