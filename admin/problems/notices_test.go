package problems

import (
	"maps"
	"slices"
	"testing"

	"github.com/moby/moby/api/types/swarm"
)

func seenBy(id string) Facts {
	f := Facts{Info: swarm.Info{NodeID: id, LocalNodeState: swarm.LocalNodeStateActive}, Self: Self{Name: id}}
	for _, n := range []string{"m1", "m2", "m3"} {
		f.Nodes = append(f.Nodes, swarm.Node{ID: n, Status: swarm.NodeStatus{State: swarm.NodeStateReady}})
	}
	return f
}

func TestOfSwarm_IsTheSameOnEveryManager(t *testing.T) {
	m1, m2 := seenBy("m1"), seenBy("m2")
	m1.Own = []Problem{New(GossipOff, "", "port in use")}
	m2.Reports.Nodes = []Report{{NodeID: "m1", Problems: Shorten(Own(m1))}}
	a, b := Everywhere(m1), Everywhere(m2)
	if len(a) != 1 || len(b) != 1 || a[0].Key() != b[0].Key() || !Reported(a[0].What, "m1") {
		t.Errorf("m1 has %v, and m2 %v", a, b)
	}
}

func TestUnheard_NamesNodesWithoutAWholeReport(t *testing.T) {
	for name, tt := range map[string]struct {
		reports Reports
		want    []string
	}{
		"all have reported": {},
		"one is silent":     {Reports{Nodes: []Report{{NodeID: "m2", Outdated: true, Silent: true}}}, []string{"m2"}},
		"no reports":        {Reports{Unknown: "timeout"}, []string{"m2", "m3"}},
		"too many":          {Reports{Nodes: []Report{{NodeID: "m2"}}, More: 1}, []string{"m3"}},
	} {
		f := seenBy("m1")
		f.Reports = tt.reports
		if got := slices.Sorted(maps.Keys(Unheard(f))); !slices.Equal(got, tt.want) {
			t.Errorf("%s: %v", name, got)
		}
	}
}
