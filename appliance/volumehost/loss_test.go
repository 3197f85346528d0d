package volumehost

import (
	"os"
	"path/filepath"
	"testing"

	"skep/exec/treesync"
	"skep/exec/volumes"
)

// A round that need not keep its state deletes all earlier ones if the disk is full.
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
			t.Errorf("with %+v, the round must keep its state: %t, %v", l, needed, err)
		}
	}
}
