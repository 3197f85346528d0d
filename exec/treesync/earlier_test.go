package treesync_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"skep/exec/treesync"
	"skep/exec/treesync/treetest"
	"skep/store/needs"
)

func keeping(needed bool) *treesync.Keeping {
	return &treesync.Keeping{Needed: func(_, _ treesync.Contents) (bool, error) { return needed, nil }}
}

// wantStates restores each earlier state of a copy, and returns their notes.
func wantStates(t *testing.T, dir string, states map[string]treetest.Description) (notes []string) {
	t.Helper()
	for _, e := range treesync.ReplicaDir(dir).Earlier() {
		to := dir + "-restored"
		must(t, os.Mkdir(to, 0o700))
		must(t, treesync.ReplicaDir(dir).Restore(t.Context(), e.Note, to, treesync.RestoreOptions{Room: treesync.ReplicaRoom{Dir: to, Reserve: -1}}))
		if diff := states[string(e.Note)].Diff(treetest.Describe(t, to)); len(diff) > 0 {
			t.Fatalf("the state of %q: %s", e.Note, diff)
		}
		must(t, treesync.ReplicaDir(to).Delete())
		notes = append(notes, string(e.Note))
	}
	return notes
}

func TestEarlier_StatesComeBackAfterRandomChangesAndMerges(t *testing.T) {
	needs.Slow(t)
	t.Parallel()
	for seed, kind := range []string{"ext4", "xfs"} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			p, r := newPair(t, disk(t, kind)), rand.New(rand.NewPCG(uint64(seed), 2))
			p.receive.Keep = keeping(true)
			dir, states := treesync.ReplicaDir(p.to), map[string]treetest.Description{}
			var want []string
			for i := range 16 {
				note := fmt.Sprint("sync ", i)
				p.sync(t, note)
				states[note] = treetest.Describe(t, p.to)
				if len(want) > 3 {
					gone := 1 + r.IntN(len(want)-1)
					must(t, dir.Thin(t.Context(), func([]treesync.Earlier) [][]byte { return [][]byte{[]byte(want[gone])} }))
					want = slices.Delete(want, gone, gone+1)
				}
				if i%5 == 0 {
					if got := wantStates(t, p.to, states); !slices.Equal(got, want) {
						t.Fatalf("the copy has the states %q, want %q", got, want)
					}
				}
				want = append(want, note)
				for range 25 {
					change(r, p.from)
				}
			}

			kept := p.to + "-kept"
			must(t, os.Mkdir(kept, 0o700))
			must(t, dir.Restore(t.Context(), []byte(want[1]), kept, treesync.RestoreOptions{Take: true, Room: treesync.ReplicaRoom{Dir: kept, Reserve: -1}}))
			must(t, dir.HandOver([]byte(want[1]), treesync.ReplicaDir(kept)))
			if diff := states[want[1]].Diff(treetest.Describe(t, kept)); len(diff) > 0 {
				t.Fatalf("the state that was handed over: %s", diff)
			}
			if got := wantStates(t, kept, states); !slices.Equal(got, want[:1]) {
				t.Errorf("it has the states %q, want %q", got, want[:1])
			}
			for range 50 {
				change(r, kept) // as a home
			}
			if got := wantStates(t, p.to, states); !slices.Equal(got, want[2:len(want)-1]) {
				t.Errorf("the copy still has %q of %q", got, want)
			}
		})
	}
}

func TestEarlier_ASyncWithoutRoomGoesOnUnlessTheStateIsNeeded(t *testing.T) {
	t.Parallel()
	from := t.TempDir()
	p := &pair{from: from, to: filepath.Join(memory(t, "size=40m"), "to"), receive: treesync.ReceiveOptions{Reserve: -1, Keep: keeping(true)}}
	table := filepath.Join(from, "table")
	writeAt(t, table, 0, treetest.Bytes(1, 24<<20))
	p.sync(t, "full")
	writeAt(t, table, 5, []byte("a row"))
	p.sync(t, "changed")
	if states := treesync.ReplicaDir(p.to).Earlier(); len(states) != 1 {
		t.Fatalf("a small change of a file that does not fit twice leaves %d states", len(states))
	}
	states := map[string]treetest.Description{"changed": treetest.Describe(t, p.to)}
	must(t, os.Truncate(table, 1))
	_, _, err := p.try(t.Context(), "truncated")
	wantError(t, err, "save the copy's state before this sync")
	p.wantCopy(t, states)

	p.receive.Keep = keeping(false)
	p.sync(t, "truncated")
	treetest.Equal(t, p.from, p.to)
	if left := treesync.ReplicaDir(p.to).Earlier(); len(left) > 0 {
		t.Errorf("%d states remain that cannot be restored", len(left))
	}
}

func TestBase_FollowsItsCopyAndTakesTheStatesOver(t *testing.T) {
	needs.Slow(t)
	t.Parallel()
	for seed, kind := range []string{"ext4", "xfs"} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			p, r := newPair(t, disk(t, kind)), rand.New(rand.NewPCG(uint64(seed), 3))
			p.receive.Keep = keeping(true)
			dir, states := treesync.ReplicaDir(p.to), map[string]treetest.Description{}
			room := treesync.ReplicaRoom{Dir: p.from, Reserve: -1}
			var want []string
			runSyncs := func(count int) {
				for range count {
					for range 25 {
						change(r, p.from)
					}
					note := fmt.Sprint("sync ", len(want))
					p.sync(t, note)
					states[note] = treetest.Describe(t, p.to)
					want = append(want, note)
				}
			}
			runSyncs(3)
			cancelled, cancel := context.WithCancel(t.Context())
			cancel()
			if err := dir.BuildBase(cancelled, []byte(want[0]), room); !errors.Is(err, context.Canceled) {
				t.Fatalf("a cancelled build: %v", err)
			}
			if _, err := os.Stat(string(dir.Base())); err != nil {
				t.Fatalf("a cancelled build has taken the time to delete: %v", err)
			}
			if err := dir.UpdateBase(t.Context(), time.Time{}, room); !errors.Is(err, treesync.ErrNoBase) {
				t.Fatalf("without a base: %v", err)
			}
			must(t, dir.BuildBase(t.Context(), []byte(want[0]), room)) // as if two syncs had overtaken it
			must(t, dir.FillBase(t.Context(), true, room))
			for _, count := range []int{2, 1, 1, 3} {
				runSyncs(count)
				must(t, dir.UpdateBase(t.Context(), time.Time{}, room))
				treetest.Equal(t, p.to, string(dir.Base()))
			}
			runSyncs(1)
			if rest, err := dir.Detach(t.Context(), p.to+"-past", room); rest != nil || err != nil {
				t.Fatalf("a complete base leaves %+v to do, %v", rest, err)
			}
			for range 50 {
				change(r, p.to) // as a home
			}
			if got := wantStates(t, string(treesync.Detached(p.to+"-past")), states); !slices.Equal(got, want) {
				t.Errorf("the states are %q, want %q", got, want)
			}
		})
	}
}

func TestJoin_KeepsTheDetachedStatesAndCanBeRepeated(t *testing.T) {
	needs.Slow(t)
	t.Parallel()
	ctx, r := t.Context(), rand.New(rand.NewPCG(1, 2))
	p := newPair(t, t.TempDir())
	p.receive.Keep = keeping(true)
	dir, room := treesync.ReplicaDir(p.to), treesync.ReplicaRoom{Dir: p.from, Reserve: -1}
	states := map[string]treetest.Description{}
	var want []string
	runSyncs := func(life int) {
		for i := range 3 {
			for range 25 {
				change(r, p.from)
			}
			note := fmt.Sprint("life ", life, ", sync ", i)
			p.sync(t, note)
			states[note] = treetest.Describe(t, p.to)
			want = append(want, note)
		}
	}
	runSyncs(0)
	for life := 1; life <= 2; life++ { // the second past begins with joined states
		detached := fmt.Sprint(p.to, "-past", life)
		must(t, dir.BuildBase(ctx, []byte(want[len(want)-1]), room))
		rest, err := dir.Detach(ctx, detached, room)
		must(t, err)
		must(t, rest.Run(ctx, func() {}))
		rest.Close()
		must(t, dir.Delete())
		past, ofPast := treesync.Detached(detached), slices.Clone(want)
		runSyncs(life)

		// A join fails at its last step if the state is not the copy's oldest.
		if err := dir.Join(ctx, past, dir.Earlier()[1].Note, room); !errors.Is(err, treesync.ErrNoState) {
			t.Fatalf("a join in the middle of the chain: %v", err)
		}
		if got := wantStates(t, string(past), states); !slices.Equal(got, ofPast) {
			t.Fatalf("after a failure the past has %q, want %q", got, ofPast)
		}
		must(t, dir.Thin(ctx, func(chain []treesync.Earlier) [][]byte { return [][]byte{chain[0].Note} }))
		want = slices.Delete(want, len(ofPast), len(ofPast)+1)
		uncommitted := filepath.Join(dir.State(), "earlier", "0000000000000099") // as of a sync that is under way
		must(t, os.Mkdir(uncommitted, 0o700))
		for range 2 {
			must(t, dir.Join(ctx, past, dir.Earlier()[0].Note, room))
		}
		must(t, os.Remove(uncommitted))
		must(t, os.RemoveAll(detached))
		if got := wantStates(t, p.to, states); !slices.Equal(got, want[:len(want)-1]) {
			t.Fatalf("the copy has the states %q, want %q", got, want[:len(want)-1])
		}
	}
}
