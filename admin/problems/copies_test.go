package problems_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/problems"
	"skep/store/object"
)

func TestFind_NamesACopyOfANode(t *testing.T) {
	for _, at := range []string{"", "10.0.0.2"} {
		n := swarm.Node{ID: "w1", Status: swarm.NodeStatus{State: swarm.NodeStateReady, Message: object.NodeMessage("", at)}}
		found := problems.Find(problems.Facts{Nodes: []swarm.Node{n}})
		named := slices.ContainsFunc(found, func(p problems.Problem) bool { return strings.Contains(p.What, at+" is a clone of node w1") })
		if named != (at != "") {
			t.Errorf("with a copy at %q: got %v", at, found)
		}
	}
}
