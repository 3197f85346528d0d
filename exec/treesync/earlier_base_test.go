package treesync_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"skep/exec/treesync"
	"skep/exec/treesync/treetest"
	"skep/store/needs"
)

// history is a copy with earlier states, and what each of them must be.
type history struct {
	*pair

	t      *testing.T
	states map[string]treetest.Description
	notes  []string
}

func newHistory(t *testing.T, dir string) *history {
	t.Helper()
	h := &history{pair: newPair(t, dir), t: t, states: map[string]treetest.Description{}}
	h.receive.Keep = keeping(true)
	return h
}

func (h *history) dir() treesync.ReplicaDir { return treesync.ReplicaDir(h.to) }

func (h *history) room() treesync.ReplicaRoom { return treesync.ReplicaRoom{Dir: h.from, Reserve: -1} }

func (h *history) past() string { return string(treesync.Detached(h.to + "-past")) }

// next makes a sync, and returns its note.
func (h *history) next() []byte {
	h.t.Helper()
	note := fmt.Sprint("sync ", len(h.notes))
	h.sync(h.t, note)
	h.states[note] = treetest.Describe(h.t, h.to)
	h.notes = append(h.notes, note)
	return []byte(note)
}

// failOver detaches the states, lets tasks write, and then completes the past.
func (h *history) failOver(tasks func()) error {
	h.t.Helper()
	rest, err := h.dir().Detach(h.t.Context(), h.to+"-past", h.room())
	must(h.t, err)
	if tasks(); rest == nil {
		return nil
	}
	defer rest.Close()
	return rest.Run(h.t.Context(), func() {})
}

func (h *history) wantPast() {
	h.t.Helper()
	if got := wantStates(h.t, h.past(), h.states); !slices.Equal(got, h.notes) {
		h.t.Errorf("the states are %q, want %q", got, h.notes)
	}
}

// withDatabase returns a copy with an idle file, and one that changes and is in the base.
func withDatabase(t *testing.T) *history {
	t.Helper()
	h := newHistory(t, disk(t, "ext4"))
	for i, name := range []string{"idle", "twin", "database"} {
		writeAt(t, filepath.Join(h.from, name), 0, treetest.Bytes(uint64(i), 4<<20))
		must(t, os.Chtimes(filepath.Join(h.from, name), time.Unix(1, 0), time.Unix(1, 0)))
	}
	must(t, h.dir().BuildBase(t.Context(), h.next(), h.room()))
	writeAt(t, filepath.Join(h.from, "database"), 5, []byte("a row"))
	h.next()
	must(t, errors.Join(h.dir().UpdateBase(t.Context(), time.Time{}, h.room()), h.dir().FillBase(t.Context(), false, h.room())))
	return h
}

func TestBase_HasOnlyTheFilesThatChange(t *testing.T) {
	t.Parallel()
	h := withDatabase(t)
	if got := used(t, string(h.dir().Base())); got>>20 != 4 {
		t.Errorf("with a database of 4 MiB, the base has %d bytes", got)
	}
	if note, err := h.dir().Base().Note(); len(note) > 0 || err != nil {
		t.Errorf("Skep 1.2 would take the base for a complete one with the note %q, %v", note, err)
	}
	settle()
	h.next()
	h.next() // the first has still compared every file
	must(t, h.dir().UpdateBase(t.Context(), time.Time{}, h.room()))
	h.next()
	must(t, h.dir().UpdateBase(t.Context(), time.Now(), h.room()))
	if got := used(t, string(h.dir().Base())); got>>20 != 0 {
		t.Errorf("with a database that has become idle, the base has %d bytes", got)
	}
	must(t, h.failOver(func() {}))
	h.wantPast()
}

func TestPast_HasExactStatesOrNone(t *testing.T) {
	t.Parallel()
	overwrite := func(path string) error {
		writeAt(t, path, 1<<20, []byte("by a task"))
		return os.Chtimes(path, time.Unix(1, 0), time.Unix(1, 0))
	}
	for name, c := range map[string]struct {
		file   string
		change func(path string) error
		want   error
	}{
		"the database is overwritten": {"database", overwrite, nil},
		"the database is deleted":     {"database", os.Remove, nil},
		"a file is added":             {"new", overwrite, nil},
		"an idle file is overwritten": {"idle", overwrite, treesync.ErrChanged},
		"an idle file is deleted":     {"idle", os.Remove, treesync.ErrChanged},
		"idle files are exchanged": {"idle", func(path string) error {
			return unix.Renameat2(unix.AT_FDCWD, path, unix.AT_FDCWD, filepath.Join(filepath.Dir(path), "twin"), unix.RENAME_EXCHANGE)
		}, treesync.ErrChanged},
	} {
		t.Run(name, func(t *testing.T) {
			h := withDatabase(t)
			err := h.failOver(func() {
				must(t, errors.Join(os.Rename(h.to, h.to+"-home"), c.change(filepath.Join(h.to+"-home", c.file))))
			})
			if !errors.Is(err, c.want) {
				t.Fatalf("got %v, want %v", err, c.want)
			}
			if err != nil {
				h.notes = nil
			}
			h.wantPast()
		})
	}
}

func TestBase_BearsInterruptionsAndSyncsAtAnyStep(t *testing.T) {
	needs.Slow(t)
	t.Parallel()
	for seed := range uint64(6) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			t.Parallel()
			h, r := newHistory(t, disk(t, "ext4")), rand.New(rand.NewPCG(seed, 12))
			syncChanges := func() []byte {
				for range 12 {
					change(r, h.from)
				}
				return h.next()
			}
			overtaken := stepping{t.Context(), func() {
				if len(h.notes) < 14 && r.IntN(25) == 0 {
					syncChanges()
				}
			}}
			must(t, h.dir().BuildBase(overtaken, syncChanges(), h.room()))
			for range 6 {
				syncChanges()
				idleSince := []time.Time{{}, time.Now().Add(time.Hour)}[r.IntN(2)]
				if h.dir().UpdateBase(cancelledAt(t, 1+r.IntN(80)), idleSince, h.room()) != nil {
					continue
				}
				if r.IntN(3) == 0 {
					_ = h.dir().FillBase(cancelledAt(t, 1+r.IntN(10)), false, h.room()) // it may have been interrupted
				}
				must(t, h.dir().FillBase(overtaken, false, h.room()))
			}
			if moves := seed%2 == 0; moves {
				must(t, errors.Join(h.dir().UpdateBase(t.Context(), time.Time{}, h.room()), h.dir().FillBase(overtaken, true, h.room())))
				syncChanges()
				must(t, h.failOver(func() { must(t, os.RemoveAll(h.to)) }))
			} else {
				must(t, h.failOver(func() {}))
			}
			h.wantPast()
		})
	}
}

func TestBase_SurvivesPowerCuts(t *testing.T) {
	needs.Slow(t)
	t.Parallel()
	h, image := newHistory(t, memory(t, "")), format(t, "ext4", 64<<20)
	h.to = filepath.Join(mount(t, image), "to")
	r := rand.New(rand.NewPCG(6, 6))
	must(t, h.dir().BuildBase(t.Context(), h.next(), h.room()))
	for range 8 {
		for range 20 {
			change(r, h.from)
		}
		h.next()
		left, cut := 1+r.IntN(90), false
		cutting := stepping{t.Context(), func() {
			if left--; left == 0 {
				cut = cutPower(filepath.Dir(h.to)) == nil
			}
		}}
		err := h.dir().UpdateBase(cutting, time.Time{}, h.room())
		if err == nil {
			err = h.dir().FillBase(cutting, false, h.room())
		}
		if !cut {
			must(t, errors.Join(err, cutPower(filepath.Dir(h.to))))
		}
		run(t, "cp", "--sparse=always", image, image+"+")
		image += "+"
		h.to = filepath.Join(mount(t, image), "to")
	}
	must(t, h.failOver(func() {}))
	h.wantPast()
}
