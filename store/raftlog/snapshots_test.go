package raftlog_test

import (
	"errors"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"

	"skep/store/needs"
	"skep/store/raftlog"
)

// A leader lists its snapshots again and again for a follower that is down.
func TestSnapshots_AreListedWhileOldOnesAreDeleted(t *testing.T) {
	needs.Slow(t)
	l, s := open(t, config(t, t.TempDir()))
	defer shut(t, l)
	var done atomic.Bool
	var listing sync.WaitGroup
	defer listing.Wait()
	defer done.Store(true)
	listing.Go(func() {
		for !done.Load() {
			if _, err := s.List(); err != nil {
				t.Error(err)
				return
			}
		}
	})
	for index := range uint64(100) {
		snapshot(t, s, index+1, nil)
	}
}

func TestSnapshots_OnlyTheLossOfTheNewestIsAFailure(t *testing.T) {
	cfg := config(t, t.TempDir())
	l, s := open(t, cfg)
	defer l.Close()
	replaced := snapshot(t, s, 1, nil)
	snapshot(t, s, 2, nil)
	newest := snapshot(t, s, 3, nil)
	if _, _, err := s.Open(replaced); err == nil || errors.Is(err, raftlog.ErrFailed) {
		t.Errorf("a snapshot that newer ones have replaced: %v", err)
	}
	if err := os.Remove(filepath.Join(cfg.Dir, "snapshots", newest+".snap")); err != nil {
		t.Fatal(err)
	}
	if _, _, err := s.Open(newest); !errors.Is(err, raftlog.ErrFailed) {
		t.Errorf("a lost snapshot: %v", err)
	}
}
