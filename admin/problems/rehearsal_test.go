package problems

import (
	"testing"

	"github.com/moby/moby/api/types/swarm"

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

func TestRehearsal_GivesNoAdviceForTheNodesOfTheRealSwarm(t *testing.T) {
	down := swarm.Node{ID: "id1", Status: swarm.NodeStatus{State: swarm.NodeStateDown}}
	for _, rehearsing := range []bool{false, true} {
		if p := absent(Facts{Machine: Machine{Rehearsal: rehearsing}}, down); (p.Hint == "") != rehearsing {
			t.Errorf("in a rehearsal %t: the hint is %q", rehearsing, p.Hint)
		}
	}
}
