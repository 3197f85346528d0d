package fileaccess_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"skep/exec/volumes"
)

// unedited returns so many files that an update unpacks only the edited ones.
func unedited() folder {
	f := folder{}
	for i := range 10 {
		f[fmt.Sprint("lib/", i)] = "1"
	}
	return f
}

func (s site) prepare(to folder) func(context.Context) error {
	return s.files.Prepare(s.t.Context(), volumes.Grant{Name: "data"}, to.version(), to.packed(s.t))
}

func TestPrepare_ChangesNothingAndLeavesOnlyTheEditsToUnpack(t *testing.T) {
	one := unedited().with(folder{"index": "1"})
	s, two := newSite(t, one), one.with(folder{"index": "2", "new/page": "2"})
	packed := two.packed(t)
	finish := s.files.Prepare(t.Context(), volumes.Grant{Name: "data"}, two.version(), packed)
	s.has(one)
	clear(packed) // the rest must not need the whole archive
	s.must(finish(t.Context()))
	s.has(two)
	if n, err := syscall.Getxattr(filepath.Join(s.dir, "index"), "user.skep.sent", nil); n <= 0 {
		t.Errorf("the edited file is not marked as sent: %v", err)
	}
}

func TestPrepare_GivesWayToWhatHappensBeforeTheStart(t *testing.T) {
	one := unedited().with(folder{"index": "1", "other": "1"})
	two, three := one.with(folder{"index": "2"}), one.with(folder{"other": "3"})
	for name, tt := range map[string]struct {
		before  folder
		between func(site)
	}{
		"another version":         {between: func(s site) { s.update(three, three) }},
		"the same version":        {between: func(s site) { s.update(two, two) }},
		"the manifests are lost":  {between: func(s site) { s.must(os.RemoveAll(s.files.Volumes.Staging("data"))) }},
		"a conflict ends":         {before: folder{"index": "x"}, between: func(s site) { s.write(folder{"index": "1"}) }},
		"a task takes back its 2": {before: folder{"index": "2"}, between: func(s site) { s.write(folder{"index": "1"}) }},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t, one)
			s.write(tt.before)
			finish := s.prepare(two)
			tt.between(s)
			s.must(finish(t.Context()))
			s.has(two)
			s.update(one, one)
		})
	}
}

func TestUpdate_ReplacesAnIndexThatWasCut(t *testing.T) {
	one := unedited().with(folder{"index": "1"})
	s, two := newSite(t, one), one.with(folder{"lib/5": "2"})
	index := filepath.Join(s.files.Volumes.Staging("data"), "sections")
	s.must(os.Truncate(index, 300))
	s.update(two, two)
	if info, err := os.Stat(index); err != nil || info.Size() <= 300 {
		t.Errorf("there is no new index: %v", err)
	}
}

func TestUpdate_FollowsWritesWhileItUnpacks(t *testing.T) {
	one := unedited().with(folder{"index": "1", "other": "1"})
	two := one.with(folder{"index": "2", "other": "2"})
	for text, want := range map[string]folder{"1": two, "x": one.with(folder{"index": "x"})} {
		s := newSite(t, one)
		s.write(folder{"index": "2"}) // so it is not among the edits at first
		s.must(s.files.UpdateDuring(t.Context(), "data", two.version(), two.packed(t), func() { s.write(folder{"index": text}) }))
		s.has(want)
	}
}

func TestUpdate_MarksTheFilesThatATaskHasReplaced(t *testing.T) {
	one := unedited().with(folder{"index": "1"})
	s, two := newSite(t, one), one.with(folder{"index": "2"})
	s.must(os.Rename(s.dir+"/lib/1", s.dir+"/lib/2")) // it takes the mark of another path along
	s.write(folder{"lib/1": "1"})
	s.update(two, two)
	s.must(os.RemoveAll(s.files.Volumes.Staging("data"))) // now only the marks tell what was sent
	s.write(folder{"log": "x"})
	three := two.with(folder{"lib/1": "3", "lib/2": "3"})
	s.update(three, three.with(folder{"log": "x"}))
}

// interrupt leaves the volume as an update does that has reached all files but some.
func (s site) interrupt(to folder, missed ...string) {
	s.t.Helper()
	const attr = "user.skep.folder"
	given, aside := make([]byte, 128), s.t.TempDir()
	n, err := syscall.Getxattr(s.dir, attr, given)
	s.must(err)
	for _, name := range missed {
		_ = os.Link(filepath.Join(s.dir, name), filepath.Join(aside, name)) // a new file is missing
	}
	s.update(to, to)
	for _, name := range missed {
		_ = os.Remove(filepath.Join(s.dir, name))
		_ = os.Rename(filepath.Join(aside, name), filepath.Join(s.dir, name))
	}
	s.must(syscall.Setxattr(s.dir, attr, given[:n], 0))
}

func TestUpdate_MakesUpForOneThatBrokeOff(t *testing.T) {
	one := unedited().with(folder{"a": "1", "b": "1", "c": "1", "dropped": "1", "dropped late": "1"})
	two := one.with(folder{"a": "2", "b": "2", "c": "2", "new": "2", "new late": "2", "dropped": gone, "dropped late": gone})
	three := two.with(folder{"a": "1", "c": "3"})
	for name, next := range map[string]folder{"a rollback": one, "the same version": two, "another version": three} {
		for _, hasManifests := range []bool{true, false} {
			t.Run(fmt.Sprint(name, ", manifests: ", hasManifests), func(t *testing.T) {
				s, next := newSite(t, one), next
				s.interrupt(two, "b", "c", "new late", "dropped late")
				s.write(folder{"upload": "x"})
				if !hasManifests { // as on a standby
					s.must(os.RemoveAll(filepath.Join(s.files.Volumes.Staging("data"), "manifests")))
				}
				s.must(s.prepare(next)(t.Context()))
				if !hasManifests { // a file that no version is known to have dropped may be data, and stays
					next = read(t, s.dir).with(next)
				}
				s.has(next.with(folder{"upload": "x"}))
			})
		}
	}
	s := newSite(t, one)
	s.interrupt(two, "b", "c")
	s.interrupt(three, "a", "b")
	s.update(one, one)
}
