package volumehost

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"skep/exec/treesync"
	"skep/exec/volumes"
)

// A sync that need not keep its state deletes all earlier ones if the disk is full.
func TestJudge_HoldsOnToAPinnedStateAfterLossesWereAllowed(t *testing.T) {
	held := volumes.Held{Data: filepath.Join(t.TempDir(), "data")}
	if err := os.MkdirAll(treesync.StateDir(held.Data), 0o700); err != nil {
		t.Fatal(err)
	}
	for _, l := range []loss{{At: 2}, {At: 2, Pinned: 1}} {
		if err := writeLoss(held, l); err != nil {
			t.Fatal(err)
		}
		full := moment{taken: 2, totals: treesync.Totals{Files: 1000, Size: 1e9}}
		if needed, err := new(history).pinBeforeLoss(held, full, 3, false); err != nil || needed != (l.Pinned != 0) {
			t.Errorf("with %+v, the sync must keep its state: %t, %v", l, needed, err)
		}
	}
}

func TestLoss_ThatCannotBeReadDoesNotCountAsNone(t *testing.T) {
	held := volumes.Held{Data: filepath.Join(t.TempDir(), "data")}
	states := filepath.Join(treesync.StateDir(held.Data), "earlier")
	if err := errors.Join(os.MkdirAll(states, 0o700), os.Mkdir(lossPath(held), 0o700)); err != nil { // reading a directory fails
		t.Fatal(err)
	}
	if _, err := new(history).pinBeforeLoss(held, moment{}, 3, false); err == nil {
		t.Error("the sync ignored the read error and may delete a pinned state")
	}
	if err := dropStates(t.Context(), held, func([]earlier) []int64 { return nil }); err == nil {
		t.Error("states are deleted as if none were pinned")
	}
	if !Pinned(held) {
		t.Error("a container may write to the directory")
	}
}
