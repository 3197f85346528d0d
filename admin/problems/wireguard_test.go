package problems_test

import (
	"slices"
	"testing"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/problems"
	"skep/store/object"
)

func TestFind_BlamesNoFirewallForANodeThatIsDown(t *testing.T) {
	own := problems.Facts{Network: &object.NetworkHealth{Silent: []object.TunnelPath{{To: "n1", Port: 4789}}}}
	reported := problems.Facts{Reports: problems.Reports{Nodes: []problems.Report{{NodeID: "3", Problems: problems.Own(own)}}}}
	for _, f := range []problems.Facts{own, reported} {
		for state, want := range map[swarm.NodeState]bool{swarm.NodeStateReady: true, swarm.NodeStateDown: false} {
			f.Nodes = []swarm.Node{{ID: "3"}, {ID: "1", Description: swarm.NodeDescription{Hostname: "n1"}, Status: swarm.NodeStatus{State: state}}}
			if got := slices.ContainsFunc(problems.Find(f), func(p problems.Problem) bool { return p.Kind == problems.TunnelSilent }); got != want {
				t.Errorf("n1 is %s: the tunnel is blamed: %t", state, got)
			}
		}
	}
}
