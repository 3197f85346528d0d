package fileaccess_test

import (
	"archive/tar"
	"bytes"
	"cmp"
	"compress/gzip"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"maps"
	"os"
	"os/exec"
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
	tracked := map[string]bool{}
	for name := range f {
		tracked[name] = !strings.HasPrefix(name, "vendor/") && path.Ext(name) != ".jpg"
	}
	rules, _ := json.Marshal(filetree.Ignore{
		Files:   []filetree.IgnoreFile{{Text: "vendor/\n*.local"}},
		Tracked: filetree.TrackedBits(slices.Collect(maps.Keys(f)), tracked),
	})
	err := w.WriteHeader(&tar.Header{Name: filetree.Top, Typeflag: tar.TypeDir, Mode: 0o755, Uid: 1000, PAXRecords: map[string]string{filetree.IgnoreRecord: string(rules)}})
	written := map[string]bool{".": true}
	for _, name := range slices.Sorted(maps.Keys(f)) {
		if dir := path.Dir(name); !written[dir] {
			written[dir] = true
			err = errors.Join(err, w.WriteHeader(&tar.Header{Name: path.Join(filetree.Top, dir), Typeflag: tar.TypeDir, Mode: 0o755, Uid: 1000}))
		}
		err = errors.Join(err, w.WriteHeader(&tar.Header{Name: path.Join(filetree.Top, name), Mode: 0o644, Uid: 1000, Size: int64(len(f[name]))}))
		_, _ = io.WriteString(w, f[name])
		err = errors.Join(err, w.Flush(), zipped.Close()) // each file ends a section, as many do in a large folder
		zipped.Reset(&b)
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

// site is a volume that gets versions of a folder.
type site struct {
	t     *testing.T
	files *fileaccess.Files
	dir   string
}

func newSite(t *testing.T, first folder) site {
	t.Helper()
	store := withVolume(t)
	s := site{t: t, files: &fileaccess.Files{Volumes: store}, dir: store.Path("data")}
	s.update(first, first)
	return s
}

func (s site) must(errs ...error) {
	s.t.Helper()
	if err := errors.Join(errs...); err != nil {
		s.t.Fatal(err)
	}
}

func (s site) update(to, want folder) {
	s.t.Helper()
	s.must(s.files.Update(s.t.Context(), volumes.Grant{Name: "data"}, to.version(), to.packed(s.t)))
	s.has(want)
}

func (s site) has(want folder) {
	s.t.Helper()
	if got := read(s.t, s.dir); !maps.Equal(got, want) {
		s.t.Fatalf("got %v, want %v", got, want)
	}
}

// gone stands for the removal of a file.
const gone = "(gone)"

// write changes files as a task does.
func (s site) write(changes folder) {
	s.t.Helper()
	for name, text := range changes {
		name = filepath.Join(s.dir, name)
		s.must(os.MkdirAll(filepath.Dir(name), 0o755), os.WriteFile(name, []byte(text), 0o644), os.Chmod(name, 0o644))
		if text == gone {
			s.must(os.Remove(name))
		}
	}
}

func (f folder) with(changes folder) folder {
	all := maps.Clone(f)
	maps.Copy(all, changes)
	maps.DeleteFunc(all, func(_, text string) bool { return text == gone })
	return all
}

func TestRule6_EditsArriveTogetherOrNotAtAll(t *testing.T) {
	t.Run("unprepared", func(t *testing.T) { editsArriveTogether(t, false) })
	t.Run("prepared before the task writes", func(t *testing.T) { editsArriveTogether(t, true) })
}

func editsArriveTogether(t *testing.T, prepared bool) {
	t.Helper()
	one := folder{"index": "1", "a/old": "1", "same": "1", "app.db": "1", "vendor/lib": "1"}.with(unedited())
	code := folder{"index": "2", "a/old": gone, "a": "a file now", "b/new": "2"}
	for name, tt := range map[string]struct {
		// task is what tasks write. The user makes the edits of code, more and leftOut.
		task, more, leftOut folder
		conflict            string
	}{
		"nothing written":             {more: folder{"vendor/lib": gone, "vendor/next": "2"}},
		"an upload":                   {task: folder{"b/photo": "x"}},
		"changes of other files":      {task: folder{"app.db": "rows", "same": gone}},
		"ignored files":               {task: folder{"x.local": "x"}, more: folder{"vendor/lib": "2"}, leftOut: folder{"x.local": "2"}},
		"a fresh clone":               {leftOut: folder{"vendor/lib": gone}},
		"both change a file":          {task: folder{"index": "x"}, conflict: "index"},
		"both make a file":            {task: folder{"b/new": "x"}, conflict: "b/new"},
		"the task removes it":         {task: folder{"index": gone}, conflict: "index"},
		"the user removes it":         {task: folder{"same": "x"}, more: folder{"same": gone}, conflict: "same"},
		"a file for a full directory": {task: folder{"a/photo": "x"}, conflict: "a"},
		"a directory for a file":      {task: folder{"b": "x"}, conflict: "b/new"},
		"rows in the task's log":      {task: folder{"app.db-wal": "rows"}, more: folder{"app.db": "2"}, conflict: "app.db"},
		"the laptop's log":            {task: folder{"app.db": "rows"}, more: folder{"app.db-wal": "2"}, conflict: "app.db-wal"},
	} {
		t.Run(name, func(t *testing.T) {
			s, two := newSite(t, one), one.with(code).with(tt.more).with(tt.leftOut)
			finish := s.prepare(two)
			s.write(tt.task)
			if prepared {
				s.must(finish(t.Context()))
			}
			want := one.with(tt.task)
			if tt.conflict == "" {
				want = want.with(code).with(tt.more)
			}
			if prepared {
				s.has(want)
			} else {
				s.update(two, want)
			}
			state, err := s.files.Compare(t.Context(), "data", filetree.Question{Version: two.version(), Merge: true})
			if got := cmp.Or(state.Change, &filetree.Change{}).Conflicts; err != nil || strings.Join(got, " ") != tt.conflict {
				t.Errorf("the conflicts are %v, %v", got, err)
			}
			if len(tt.task) > 0 && len(cmp.Or(state.Change, &filetree.Change{}).LeftOut) != len(tt.leftOut) {
				t.Errorf("afterwards the node reports %+v", state.Change)
			}
			s.update(one, one.with(tt.task))
		})
	}
}

func TestUpdate_KeepsWhatATaskWroteAndACheckoutCopied(t *testing.T) {
	one, written := folder{"index": "1", "app.db": "1"}, folder{"index": "updated", "photo": "x", "app.db": "rows"}
	s := newSite(t, one)
	s.write(written)
	s.update(written, written)
	s.update(one, written)
	s.update(written, written)
	edited := written.with(folder{"index": "2"})
	s.update(edited.with(folder{"photo": gone}), edited)
	s.update(one.with(folder{"app.db": "of a laptop"}), edited)
}

func TestUpdate_WorksWithEitherRecordOfWhatWasSent(t *testing.T) {
	one, two, written := folder{"index": "1", "old": "1", "app.db": "1"}, folder{"index": "2", "app.db": "1"}, folder{"app.db": "rows"}
	for _, restored := range []bool{true, false} {
		s := newSite(t, one)
		s.write(written)
		s.must(os.RemoveAll(s.files.Volumes.Staging("data")), exec.Command("cp", "-a", s.dir+"/old", s.dir+"/copy").Run())
		if !restored { // it was filled without marks, and its task still runs
			for name := range one {
				s.must(syscall.Removexattr(filepath.Join(s.dir, name), "user.skep.sent"))
			}
			s.must(s.files.Remember("data", one.version(), one.packed(t)))
		}
		want := two.with(written).with(folder{"copy": "1"})
		if restored { // the attributes do not say that git tracked it
			want["old"] = "1"
		}
		s.update(two, want)
	}
}

func TestUpdate_KeepsUntrackedFilesOfTheFirstCopy(t *testing.T) {
	store, first, clone := withVolume(t), folder{"index": "1", "old": "1", "1.jpg": "1"}, folder{"index": "2"}
	s := site{t: t, files: &fileaccess.Files{Volumes: store}, dir: store.Path("data")}
	var archive bytes.Buffer
	w := tar.NewWriter(&archive)
	for name, text := range first {
		s.must(w.WriteHeader(&tar.Header{Name: name, Mode: 0o644, Size: int64(len(text))}))
		_, _ = io.WriteString(w, text)
	}
	s.must(w.Close())
	_, err := s.files.Fill(t.Context(), "data", &archive, func() {})
	s.must(err, s.files.Remember("data", first.version(), first.packed(t)))
	s.update(first.with(folder{"draft.jpg": "1"}), first.with(folder{"draft.jpg": "1"}))
	s.update(clone, clone.with(folder{"1.jpg": "1"}))
	state, err := s.files.Compare(t.Context(), "data", filetree.Question{Version: clone.version(), Merge: true})
	if got := cmp.Or(state.Change, &filetree.Change{}).Spared; err != nil || !slices.Equal(got, []string{"1.jpg"}) {
		t.Errorf("the node names %v, %v", got, err)
	}
}

func TestUpdate_BringsBackTheVendorThatACloneRanWith(t *testing.T) {
	one, clone := folder{"index": "1", "vendor/a": "1", "vendor/b": "1"}, folder{"index": "2"}
	next, log := folder{"index": "3", "vendor/a": "3", "vendor/c": "3"}, folder{"log": "x"}
	s := newSite(t, one)
	s.write(log)
	for range 2 {
		s.update(clone, one.with(clone).with(log))
		s.update(next, next.with(log))
	}
	// A vendor that comes without other edits completes the clone, so deploying that again keeps it.
	other := folder{"index": "4"}
	s.update(other, next.with(other).with(log))
	completed := next.with(other).with(folder{"vendor/d": "4"})
	s.update(completed, completed.with(log))
	s.update(other, completed.with(log))
}

func TestUpdate_KeepsOwnersAndChecksTheVersion(t *testing.T) {
	s, two := newSite(t, folder{"index": "1"}), folder{"index": "2", "b/new": "2"}
	s.must(os.Chown(s.dir+"/index", 33, 33)) // as an entrypoint does
	s.update(two, two)
	for file, want := range map[string]uint32{"index": 33, "b/new": 1000} {
		if info, err := os.Stat(filepath.Join(s.dir, file)); err != nil || info.Sys().(*syscall.Stat_t).Uid != want {
			t.Errorf("%s does not belong to %d: %v", file, want, err)
		}
	}
	if s.files.Update(t.Context(), volumes.Grant{Name: "data"}, "another", two.packed(t)) == nil {
		t.Error("a tree was taken for another version")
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

func TestUpdate_APluginThatHasUpdatedItselfIsRemovedButNeverMixed(t *testing.T) {
	one, fetched := folder{"index": "1", "plugin": "1"}, folder{"index": "2", "plugin": "updated"}
	s := newSite(t, one)
	s.write(folder{"plugin": "updated"})
	s.update(fetched, fetched)
	s.update(one, fetched)
	s.update(folder{"index": "2"}, folder{"index": "2"})
}

func TestUpdate_ReachesACopyOfANodesFolder(t *testing.T) {
	store := withVolume(t)
	s := site{t: t, files: &fileaccess.Files{Volumes: store}, dir: store.Path("data")}
	checkout, node := folder{"index": "1", "private": "1", "settings": "1", "seed": "1"}, folder{"index": "1", "private": "1", "settings": "of a task"}
	s.write(node)
	s.must(os.Chmod(s.dir+"/index", 0o644), os.Chmod(s.dir+"/private", 0o600))
	scan, err := filetree.ScanTree(checkout.packed(t), checkout.version(), nil, nil)
	m := scan.Manifest
	s.must(err)
	_, err = s.files.Compare(t.Context(), "data", filetree.Question{Version: checkout.version(), Merge: true, Manifest: m.Encode(), Record: true, Taken: true})
	s.must(err)
	edits := folder{"index": "2", "private": "2", "seed": "2"}
	s.update(checkout.with(edits), node.with(edits))
	s.update(checkout.with(folder{"settings": "2"}), node.with(edits))
}
