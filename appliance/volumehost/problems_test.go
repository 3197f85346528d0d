package volumehost

import (
	"testing"
	"time"

	"skep/admin/problems"
	"skep/admin/problems/problemstest"
	"skep/exec/treesync"
)

func TestProblems_NameWhatIsWrongAndWhatHelps(t *testing.T) {
	freezes := map[string]treesync.Health{"well": {}, "pg": {Freeze: 4 * time.Second, MaxPause: 10 * time.Second, Cause: "why"}}
	for _, tt := range []struct {
		found      []problems.Problem
		what, hint string
	}{
		{freezeProblems(freezes), "copies and backups of volume pg freeze its tasks for a long time, and will fail if a freeze reaches 10s: why", "update pg -o max_pause=30s"},
		{missedWriteProblems([]string{"pg"}), "volume pg has changes that the kernel did not report", "backup pg"},
		// Several nodes may set data aside under one name, and status is mostly read on another node.
		{[]problems.Problem{setAside(problems.VolumeSetAside, "pg.diverged-1", "pg", "/data/pg")}, "volume pg.diverged-1 was set aside", "skep volume discard pg ID"},
	} {
		f := problemstest.Well()
		f.Own = tt.found
		problemstest.WantOne(t, f, tt.what, tt.hint, false)
	}
}
