package problems

import (
	"testing"

	"skep/pki/backup"
)

func TestRehearsal_IsNamedInPlaceOfTheBackupsThatItLeavesOut(t *testing.T) {
	for _, rehearsing := range []bool{false, true} {
		kinds := map[Kind]bool{}
		for _, p := range Find(Facts{Machine: Machine{Rehearsal: rehearsing}, StateBackups: []backup.TargetStatus{{Target: "offsite", Overdue: true}}}) {
			kinds[p.Kind] = true
		}
		if kinds[Rehearsal] != rehearsing || kinds[SwarmBackupOverdue] == rehearsing {
			t.Errorf("in a rehearsal %t: got %v", rehearsing, kinds)
		}
	}
}
