package fileaccess_test

import (
	"io/fs"
	"os"
	"path"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"skep/exec/containers/fileaccess"
)

func TestUploads_AreUnchangedUntilATaskWrites(t *testing.T) {
	first := folder{"site.conf": "one", "sub/page": "two", "yarn.lock": "three"}
	isLock := func(e fs.DirEntry) bool { return path.Ext(e.Name()) == ".lock" }
	for name, c := range map[string]struct {
		writes    folder
		unchanged bool
	}{
		"nothing":                  {unchanged: true},
		"a lock":                   {writes: folder{"app.lock": "7"}, unchanged: true},
		"the same content":         {writes: folder{"site.conf": "one"}, unchanged: true},
		"an edit of the same size": {writes: folder{"site.conf": "six"}},
		"an edit of a sent lock":   {writes: folder{"yarn.lock": "four"}},
		"an upload":                {writes: folder{"sub/photo": "jpeg"}},
		"an empty file":            {writes: folder{"installed": ""}},
		"a deletion":               {writes: folder{"sub/page": gone}},
	} {
		s, uploads := newSite(t, first), &fileaccess.Uploads{IsTransient: isLock}
		s.write(c.writes)
		if got, _ := uploads.Unchanged(s.dir); (got == first.version()) != c.unchanged {
			t.Errorf("after %s: got version %q", name, got)
		}
	}

	s, uploads := newSite(t, first), &fileaccess.Uploads{IsTransient: isLock}
	uploads.Unchanged(s.dir)
	second := first.with(folder{"site.conf": "edited"})
	s.update(second, second)
	if got, reowned := uploads.Unchanged(s.dir); got != second.version() || reowned {
		t.Errorf("after a deploy: got version %q, want %q", got, second.version())
	}
	for name, change := range map[string]func(dir string) error{
		"a chmod":         func(dir string) error { return os.Chmod(dir+"/sub", 0o777) },
		"a mkdir":         func(dir string) error { return os.Mkdir(dir+"/cache", 0o755) },
		"a fill by 1.1.0": func(dir string) error { return syscall.Removexattr(dir, "user.skep.owners") },
	} {
		s = newSite(t, first)
		s.must(change(s.dir))
		if got, reowned := (&fileaccess.Uploads{IsTransient: isLock}).Unchanged(s.dir); got == "" || !reowned {
			t.Errorf("after %s: got version %q, and other owners: %t", name, got, reowned)
		}
	}
}

func TestUploads_ReadOnlyWhatADeployHasChanged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(time.Date(2200, 1, 1, 0, 0, 0, 0, time.UTC))) // so that the files are old
		first := folder{"site.conf": "one", "sub/page": "two"}
		s, uploads := newSite(t, first), &fileaccess.Uploads{IsTransient: func(fs.DirEntry) bool { return false }}
		uploads.Unchanged(s.dir)
		second := first.with(folder{"site.conf": "edited"})
		s.update(second, second)

		reads, err := syscall.InotifyInit1(syscall.IN_NONBLOCK | syscall.IN_CLOEXEC)
		s.must(err)
		defer syscall.Close(reads)
		_, err = syscall.InotifyAddWatch(reads, s.dir+"/sub/page", syscall.IN_ACCESS)
		s.must(err)
		if got, _ := uploads.Unchanged(s.dir); got != second.version() {
			t.Errorf("after a deploy: got version %q, want %q", got, second.version())
		}
		if n, _ := syscall.Read(reads, make([]byte, 1024)); n > 0 {
			t.Error("a file that the deploy has not changed was read again")
		}

		s.write(folder{"sub/page": "a task's"})
		if got, _ := uploads.Unchanged(s.dir); got != "" {
			t.Errorf("after a task's edit: got version %q", got)
		}
	})
}
