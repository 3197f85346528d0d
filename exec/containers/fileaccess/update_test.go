package fileaccess_test

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"errors"
	"io"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"skep/exec/containers/fileaccess"
	"skep/exec/filetree"
	"skep/exec/volumes"
)

// folder has the texts of files by their paths.
type folder map[string]string

func (f folder) version() string {
	var files []filetree.File
	for name, text := range f {
		sum, _ := filetree.Sum(0o644, strings.NewReader(text))
		files = append(files, filetree.File{Path: name, Sum: sum})
	}
	return filetree.Version(files)
}

func (f folder) packed(t *testing.T) []byte {
	t.Helper()
	var b bytes.Buffer
	zipped := gzip.NewWriter(&b)
	w := tar.NewWriter(zipped)
	err := w.WriteHeader(&tar.Header{Name: filetree.Top, Typeflag: tar.TypeDir, Mode: 0o755, Uid: 1000})
	for _, name := range slices.Sorted(maps.Keys(f)) {
		if dir := path.Dir(name); dir != "." {
			err = errors.Join(err, w.WriteHeader(&tar.Header{Name: path.Join(filetree.Top, dir), Typeflag: tar.TypeDir, Mode: 0o755, Uid: 1000}))
		}
		err = errors.Join(err, w.WriteHeader(&tar.Header{Name: path.Join(filetree.Top, name), Mode: 0o644, Uid: 1000, Size: int64(len(f[name]))}))
		_, _ = io.WriteString(w, f[name])
	}
	if err = errors.Join(err, w.Close(), zipped.Close()); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

func read(t *testing.T, dir string) folder {
	t.Helper()
	got := folder{}
	err := fs.WalkDir(os.DirFS(dir), ".", func(name string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() {
			text, _ := os.ReadFile(filepath.Join(dir, name))
			got[name] = string(text)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return got
}

func TestUpdate_FollowsVersionsUntilATaskWrites(t *testing.T) {
	one, two := folder{"index": "1", "a/old": "1", "same": "1"}, folder{"index": "2", "a": "a file now", "b/new": "2", "same": "1"}
	for name, write := range map[string]func(dir string) error{
		"adds":    func(dir string) error { return os.WriteFile(dir+"/lock", nil, 0o600) },
		"changes": func(dir string) error { return os.WriteFile(dir+"/same", []byte("x"), 0o600) },
		"removes": func(dir string) error { return os.Remove(dir + "/same") },
		"empties": func(dir string) error {
			return errors.Join(os.Remove(dir+"/same"), os.Remove(dir+"/index"), os.RemoveAll(dir+"/a"))
		},
	} {
		store := withVolume(t)
		files, dir := &fileaccess.Files{Volumes: store}, store.Path("data")
		update := func(to, want folder) {
			t.Helper()
			err := files.Update(t.Context(), volumes.Grant{Name: "data"}, to.version(), to.packed(t))
			if got := read(t, dir); err != nil || !maps.Equal(got, want) {
				t.Fatalf("%s: got %v, %v; want %v", name, got, err, want)
			}
		}
		update(one, one)
		// Neither an entrypoint's chown nor a mount point is a write.
		if err := errors.Join(os.Chown(dir+"/index", 33, 33), os.Mkdir(dir+"/point", 0o700)); err != nil {
			t.Fatal(err)
		}
		update(two, two)
		for file, want := range map[string]uint32{"index": 33, "b/new": 1000} {
			if info, err := os.Stat(filepath.Join(dir, file)); err != nil || info.Sys().(*syscall.Stat_t).Uid != want {
				t.Errorf("%s does not belong to %d: %v", file, want, err)
			}
		}
		update(one, one)
		if files.Update(t.Context(), volumes.Grant{Name: "data"}, "another", two.packed(t)) == nil {
			t.Error("a tree was taken for another version")
		}
		if err := write(dir); err != nil {
			t.Fatal(err)
		}
		update(two, read(t, dir))
	}
}

func TestTake_GivesDataThatNoVersionReplaces(t *testing.T) {
	store, source := withVolume(t), t.TempDir()
	files := &fileaccess.Files{Volumes: store}
	if err := errors.Join(os.WriteFile(source+"/rows", []byte("1"), 0o600), os.Chown(source, 70, 70)); err != nil {
		t.Fatal(err)
	}
	wrote, err := files.Take(t.Context(), "data", source)
	other := folder{"rows": "sample"}
	err = errors.Join(err, files.Update(t.Context(), volumes.Grant{Name: "data"}, other.version(), other.packed(t)))
	top, _ := os.Stat(store.Path("data"))
	if got := read(t, store.Path("data")); !wrote || err != nil || !maps.Equal(got, folder{"rows": "1"}) || top.Sys().(*syscall.Stat_t).Uid != 70 {
		t.Errorf("got %v, %v", got, err)
	}
}

func TestCompare_ClaimsOnlyWhatAnEarlierFillHasLeft(t *testing.T) {
	store := withVolume(t)
	files, first := &fileaccess.Files{Volumes: store}, folder{"index": "1"}
	name := filepath.Join(store.Path("data"), "index")
	if err := errors.Join(os.WriteFile(name, []byte("1"), 0o600), os.Chmod(name, 0o644)); err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct {
		filled    time.Duration
		version   string
		unwritten bool
	}{
		{filled: -time.Hour, version: first.version()},
		{filled: time.Hour, version: "another"},
		{filled: time.Hour, version: first.version(), unwritten: true},
	} {
		_, err := files.Compare(t.Context(), "data", filetree.Question{Version: tt.version, Since: time.Now().Add(tt.filled)})
		if s, failed := files.Compare(t.Context(), "data", filetree.Question{}); errors.Join(err, failed) != nil || s.Unwritten() != tt.unwritten {
			t.Errorf("%+v: got %+v, %v", tt, s, errors.Join(err, failed))
		}
	}
}
