package treesync_test

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"skep/exec/treesync"
)

func TestChangedSince_SeesEveryKindOfChange(t *testing.T) {
	longAgo := time.Unix(1, 0)
	for name, c := range map[string]struct {
		do      func(file string) error
		changes bool
	}{
		"a write":     {changes: true, do: func(file string) error { return os.WriteFile(file, []byte("new"), 0o600) }},
		"a removal":   {changes: true, do: os.Remove},
		"of all":      {changes: true, do: func(file string) error { return os.RemoveAll(filepath.Dir(file)) }},
		"a new name":  {changes: true, do: func(file string) error { return os.Rename(file, file+"2") }},
		"a new mode":  {changes: true, do: func(file string) error { return os.Chmod(file, 0o400) }},
		"an old time": {changes: true, do: func(file string) error { return os.Chtimes(file, longAgo, longAgo) }},
		"a read through a writable descriptor": {do: func(file string) error {
			f, err := os.OpenFile(file, os.O_RDWR, 0)
			if err != nil {
				return err
			}
			_, err = f.Read(make([]byte, 1))
			return errors.Join(err, f.Close())
		}},
	} {
		dir := t.TempDir()
		file := filepath.Join(dir, "sub", "file")
		err := errors.Join(os.Mkdir(filepath.Dir(file), 0o700), os.WriteFile(file, []byte("old"), 0o600))
		var instant time.Time
		for changed := true; changed && err == nil; { // until the clock of the file system has moved on
			instant = time.Now()
			changed, err = treesync.ChangedSince(t.Context(), dir, instant)
		}
		if err = errors.Join(err, c.do(file)); err != nil {
			t.Fatal(err)
		}
		if changed, err := treesync.ChangedSince(t.Context(), dir, instant); changed != c.changes || err != nil {
			t.Errorf("%s: got %t, %v", name, changed, err)
		}
	}
}

func TestChangedSince_DistrustsAnInstantInTheFuture(t *testing.T) {
	if changed, err := treesync.ChangedSince(t.Context(), t.TempDir(), time.Now().Add(time.Hour)); !changed || err != nil {
		t.Errorf("got %t, %v", changed, err)
	}
}
