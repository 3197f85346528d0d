package builder

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"skep/exec/rootfs"
)

func TestFingerprints_ReadOnlyWhatMayHaveChanged(t *testing.T) {
	must := func(errs ...error) {
		t.Helper()
		if err := errors.Join(errs...); err != nil {
			t.Fatal(err)
		}
	}
	dir, fixed := t.TempDir(), time.Unix(1600000000, 5)
	file := filepath.Join(dir, "app", "setting")
	must(os.Mkdir(filepath.Dir(file), 0o755), os.WriteFile(file, []byte("price=1"), 0o644), os.Chtimes(file, fixed, fixed))
	root, err := rootfs.Open(dir)
	must(err)
	defer root.Close()
	sources, err := findSources(t.Context(), root, ".", nil)
	must(err)
	var known fingerprints
	check := func(step string, now time.Time, wantRead bool) {
		t.Helper()
		want, err := fingerprint(sources...)
		wasRead := false
		got, failed := known.of(sources, umaskChange{}, func() time.Time { return now }, func() (fingerprinted, error) {
			wasRead = true
			return fingerprinted{sum: want}, nil
		})
		if must(err, failed); got.sum != want || wasRead != wantRead {
			t.Errorf("%s: got%s, want%s; the files were read: %t", step, got.sum, want, wasRead)
		}
	}
	_, written, err := stampOf(sources)
	must(err)
	later := written.Add(time.Hour)
	check("new files", written, true)
	check("they were too new to be remembered", later, true)
	check("unchanged", later, false)
	for again := written; again.Equal(written); { // until the kernel's clock has moved
		must(os.WriteFile(file, []byte("price=2"), 0o644), os.Chtimes(file, fixed, fixed))
		_, again, err = stampOf(sources)
		must(err)
	}
	check("the same size and time", later, true)
	must(os.Chmod(filepath.Dir(file), 0o700))
	check("a directory's mode", later, true)
	must(os.Remove(file))
	check("a removal", later, true)
}
