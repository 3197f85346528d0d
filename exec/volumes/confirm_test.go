package volumes

import (
	"errors"
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"skep/exec/taskerr"
	"skep/store/descent"
)

func writer(container string, task bool, grants ...Grant) *Visit {
	return &Visit{Container: container, Runs: true, Task: task, Writes: map[string]bool{"pg": true}, Grants: grants}
}

func TestConfirm_TasksWaitForItAfterARestartAndOnAnEmptiedHome(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, g := reopen(t, t.TempDir()), Grant{Name: "pg", ID: "id1", Epoch: 1}
		waits := func(when string) {
			t.Helper()
			for _, err := range []error{s.Provide(t.Context(), g), s.Enter(t.Context(), writer("c", true, g))} {
				if !errors.Is(err, taskerr.ErrTemporary) {
					t.Errorf("%s: %v", when, err)
				}
			}
		}
		give(t, s, Home, 1, "rows")
		s = reopen(t, s.Dir())
		waits("after a restart")
		if s.Confirm(at(1), Seen{Lineage: "other:1"}) == nil {
			t.Error("the home was confirmed for the lineage of another disk")
		}
		provided := make(chan error)
		go func() { provided <- s.Provide(t.Context(), g) }()
		synctest.Wait()
		must(t, s.Confirm(at(1), Seen{Lineage: s.Held()[0].Lineage}), <-provided)

		must(t, os.Remove(filepath.Join(s.Path("pg"), "rows")))
		waits("without files")
		before := s.Held()[0].Lineage
		must(t, s.Confirm(at(1), Seen{Lineage: before, Empty: true, Anew: true}), s.Provide(t.Context(), g))
		if descent.Covers(s.Held()[0].Lineage, before) {
			t.Error("the emptied home still descends from its copies")
		}
	})
}

func TestObserve_KeepsTheNoteOfATaskThatHasJustEmptiedItsHome(t *testing.T) {
	s, g := reopen(t, t.TempDir()), Grant{Name: "pg", ID: "id1", Epoch: 1}
	give(t, s, Home, 1, "rows")
	task := writer("task", true, g)
	must(t, s.Confirm(at(1), Seen{Lineage: s.Held()[0].Lineage}), s.Enter(t.Context(), task))
	bare := s.bare(at(1))
	must(t, os.Remove(filepath.Join(s.Path("pg"), "rows")))
	s.Leave(task)
	must(t, observe(s, at(1), bare))
	if !s.Confirmed(s.Held()[0]) {
		t.Error("the home counts as one that has lost its files")
	}
}

func TestLeave_NotesThatATaskHasEmptiedAHomeThatAwaitsItsConfirmation(t *testing.T) {
	for _, when := range []string{"a move is cancelled", "the node has restarted", "the files were lost before"} {
		s, task := reopen(t, t.TempDir()), writer("task", true, Grant{Name: "pg", ID: "id1", Epoch: 1})
		give(t, s, Home, 1, "rows")
		rows, lost := filepath.Join(s.Path("pg"), "rows"), when == "the files were lost before"
		if lost {
			must(t, os.Remove(rows))
		}
		if when == "a move is cancelled" {
			must(t, s.Confirm(at(1), Seen{Lineage: s.Held()[0].Lineage}), s.Enter(t.Context(), task))
			must(t, s.Activate(at(2), Source{Origin: FromHome, Continues: true}))
		} else {
			s = reopen(t, s.Dir())
			s.Resume(task)
		}
		must(t, os.RemoveAll(rows))
		s.Leave(task)
		if got := s.Held()[0].LeftEmpty; got == lost {
			t.Errorf("%s: LeftEmpty is %v", when, got)
		}
	}
}

func TestProvide_LeavesANewVolumeToTheLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := reopen(t, t.TempDir())
		err := s.Provide(t.Context(), Grant{Name: "pg", ID: "id1", Epoch: 1, New: true})
		if !errors.Is(err, taskerr.ErrTemporary) || len(s.Held()) > 0 {
			t.Errorf("got %v, and %v", err, s.Held())
		}
	})
}

func TestEnter_AContainerDoesNotWriteBesideTheOneWriter(t *testing.T) {
	s, g := reopen(t, t.TempDir()), Grant{Name: "pg", ID: "id1", Epoch: 1}
	give(t, s, Home, 1, "rows")
	task, plain := writer("task", true, g), writer("plain", false)
	must(t, s.Confirm(at(1), Seen{Lineage: s.Held()[0].Lineage}), s.Enter(t.Context(), task))
	if err := s.Enter(t.Context(), plain); err == nil || !strings.Contains(err.Error(), "pg:PATH:ro") {
		t.Errorf("beside a task: %v", err)
	}
	must(t, s.Enter(t.Context(), &Visit{Container: "reader", Runs: true, Writes: map[string]bool{"pg": false}}))
	s.Leave(task)
	must(t, s.Enter(t.Context(), plain))
	if err := s.Enter(t.Context(), task); !errors.Is(err, taskerr.ErrTemporary) {
		t.Errorf("beside a container: %v", err)
	}
	g.Shared = true
	must(t, s.Enter(t.Context(), writer("sharing", true, g)), s.Enter(t.Context(), writer("another", false)))
}

func TestHandOut_AnImageNeverCatchesUpWithALaterCopy(t *testing.T) {
	s, image := reopen(t, t.TempDir()), filepath.Join(t.TempDir(), "image")
	give(t, s, Home, 1, "rows")
	monday, err := s.HandOut(at(1), 1)
	must(t, err, os.CopyFS(image, os.DirFS(s.Dir())))
	friday, err := s.HandOut(at(1), math.MaxInt64)
	must(t, err)
	if home := reopen(t, s.Dir()).Held()[0]; descent.Compare(home.Lineage, friday) != descent.Descendant || home.Sent != math.MaxInt64 {
		t.Errorf("the home has %+v, and its copy %s", home, friday)
	}
	old := reopen(t, image)
	for range 10 {
		sent, err := old.HandOut(at(1), 9)
		if err != nil || descent.Covers(sent, friday) || !descent.Covers(sent, monday) {
			t.Fatalf("the image hands out %s after %s and %s: %v", sent, monday, friday, err)
		}
	}
}

func TestEndRehearsal_LeavesNothingThatPassesForTheVolume(t *testing.T) {
	s := reopen(t, t.TempDir())
	s.cfg.Rehearsal = func() bool { return true }
	give(t, s, Unpacked, 1, "a")
	must(t, s.Activate(at(2), Source{Origin: FromBackup}), s.EndRehearsal())
	if got := describe(s); got != "home2=a" {
		t.Fatalf("during the rehearsal: %s", got)
	}
	s = reopen(t, s.Dir())
	must(t, s.EndRehearsal())
	if got := describe(s); got != "pg-rehearsal.diverged-0=a" || s.DataDirs()[0].Name == "pg" {
		t.Errorf("after it: %s, %+v", got, s.DataDirs())
	}
}

func TestDataDirs_WhatIsSetAsideKeepsItsKeyAndLineageAndComesBack(t *testing.T) {
	s := reopen(t, t.TempDir())
	give(t, s, Home, 1, "a")
	before := s.DataDirs()[0]
	give(t, s, Unpacked, 1, "b")
	must(t, s.Activate(at(2), Source{Origin: FromBackup}))
	s = reopen(t, s.Dir())
	aside := s.DataDirs()[0]
	if aside.Role != Aside || aside.Key != before.Key || aside.Lineage != before.Lineage || aside.Ref != at(1) {
		t.Fatalf("%+v was set aside as %+v", before, aside)
	}
	must(t, s.Activate(at(3), Source{Origin: FromKept, Key: before.Key}))
	if got := describe(s); got != "home3=a pg.diverged-2=b" || descent.Compare(s.Held()[0].Lineage, before.Lineage) != descent.Descendant {
		t.Errorf("got %q with %+v", got, s.Held())
	}
}

func TestLeave_AHomeThatATaskHasEmptiedGoesOn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, g := reopen(t, t.TempDir()), Grant{Name: "pg", ID: "id1", Epoch: 1}
		give(t, s, Home, 1, "rows")
		task := writer("c", true, g)
		must(t, s.Confirm(at(1), Seen{Lineage: s.Held()[0].Lineage}), s.Enter(t.Context(), task), os.Remove(filepath.Join(s.Path("pg"), "rows")))
		if !s.Confirmed(s.Held()[0]) {
			t.Error("no sync may carry the task's deletion")
		}
		s.Leave(task)
		must(t, s.Enter(t.Context(), task))
		if !reopen(t, s.Dir()).Held()[0].LeftEmpty {
			t.Error("after a restart nothing says that a task has left the home empty")
		}
		must(t, os.WriteFile(filepath.Join(s.Path("pg"), "rows"), nil, 0o600))
		if s.Leave(task); s.Held()[0].LeftEmpty {
			t.Error("it may still be empty, although it has data again")
		}
	})
}
