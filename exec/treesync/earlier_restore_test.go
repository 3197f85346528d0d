package treesync_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"
	"time"

	"skep/exec/treesync"
	"skep/exec/treesync/treetest"
	"skep/store/needs"
)

// stepping calls step whenever work asks whether it is cancelled, which a restore does for each path and each span.
type stepping struct {
	context.Context

	step func()
}

func (s stepping) Err() error {
	s.step()
	return s.Context.Err()
}

// restoreBeside restores a state, and calls other at the steps that when chooses. With overlap the restore does not wait
// for that call until the next is due.
func restoreBeside(t *testing.T, dir, note string, overlap bool, when func() bool, other func()) (to string, err error) {
	t.Helper()
	to = dir + "-" + note
	must(t, os.Mkdir(to, 0o700))
	ctx, cancel := context.WithTimeoutCause(t.Context(), 3*time.Minute, errors.New("other work has waited for the restore"))
	defer cancel()
	calls := make(chan func())
	call := func(f func()) {
		select {
		case calls <- f:
		case <-ctx.Done():
		}
	}
	step := func() {
		if when() {
			if call(other); !overlap {
				call(func() {})
			}
		}
	}
	go func() {
		defer close(calls)
		o := treesync.RestoreOptions{Room: treesync.ReplicaRoom{Dir: to, Reserve: -1}}
		err = treesync.ReplicaDir(dir).Restore(stepping{ctx, step}, []byte(note), to, o)
	}()
	for f := range calls {
		f()
	}
	return to, err
}

func TestRestore_IsExactWhileSyncsAndMergesGoOn(t *testing.T) {
	needs.Slow(t)
	t.Parallel()
	for seed := range uint64(4) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			t.Parallel()
			p := newPair(t, disk(t, []string{"ext4", "xfs"}[seed%2]))
			p.receive.Keep = keeping(true)
			r, steps := rand.New(rand.NewPCG(seed, 4)), rand.New(rand.NewPCG(seed, 5))
			p.sync(t, "wanted")
			want, syncs := treetest.Describe(t, p.to), 0
			syncChanges := func() {
				for range 15 {
					change(r, p.from)
				}
				syncs++
				p.sync(t, fmt.Sprint("sync ", syncs))
				// This fails if the restore is just opening the states.
				_ = treesync.ReplicaDir(p.to).Thin(t.Context(), func(chain []treesync.Earlier) (notes [][]byte) {
					for _, e := range chain[1:] {
						if r.IntN(3) == 0 {
							notes = append(notes, e.Note)
						}
					}
					return notes
				})
			}
			syncChanges()
			to, err := restoreBeside(t, p.to, "wanted", seed%4 >= 2, func() bool { return steps.IntN(6) == 0 }, syncChanges)
			must(t, err)
			if diff := want.Diff(treetest.Describe(t, to)); len(diff) > 0 || syncs < 2 {
				t.Errorf("after %d syncs: %s", syncs, diff)
			}
			treetest.Equal(t, p.from, p.to)
		})
	}
}

func TestRestore_FailsIfTheCopyChangesWithoutAState(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		spoil func(*testing.T, *pair)
		want  error
	}{
		"a sync": {func(t *testing.T, p *pair) {
			t.Helper()
			p.receive.Keep = nil
			p.sync(t, "unsaved")
		}, treesync.ErrNoState},
		"a shorter file": {func(_ *testing.T, p *pair) { _ = os.Truncate(filepath.Join(p.to, "table"), 9) }, treesync.ErrRecordDamaged},
		"another file":   {func(_ *testing.T, p *pair) { _ = os.Symlink("x", filepath.Join(p.to, "new")) }, treesync.ErrRecordDamaged},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := &pair{from: t.TempDir(), to: filepath.Join(memory(t, "size=40m"), "to"), receive: treesync.ReceiveOptions{Reserve: -1, Keep: keeping(true)}}
			writeAt(t, filepath.Join(p.from, "table"), 0, treetest.Bytes(1, 1<<20))
			p.sync(t, "wanted")
			writeAt(t, filepath.Join(p.from, "table"), 5, []byte("a row"))
			p.sync(t, "changed")
			steps := 0
			_, err := restoreBeside(t, p.to, "wanted", false, func() bool { steps++; return steps == 1 }, func() { c.spoil(t, p) })
			if !errors.Is(err, c.want) {
				t.Errorf("the restore ends with %v, want %v", err, c.want)
			}
		})
	}
}
