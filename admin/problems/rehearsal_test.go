package problems

import (
	"testing"

	"github.com/moby/moby/api/types/swarm"
)

func TestRehearsal_IsNamedInPlaceOfTheBackupsThatItLeavesOut(t *testing.T) {
	for _, rehearsing := range []bool{false, true} {
		kinds := map[Kind]bool{}
		overdue := func(Facts) []Problem { return []Problem{New(SwarmBackupOverdue, "offsite")} }
		for _, p := range Find(Facts{Self: Self{Rehearsal: rehearsing}, Checks: []func(Facts) []Problem{overdue}}) {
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
		if p := absent(Facts{Self: Self{Rehearsal: rehearsing}}, down); (p.Hint == "") != rehearsing {
			t.Errorf("in a rehearsal %t: the hint is %q", rehearsing, p.Hint)
		}
	}
}
