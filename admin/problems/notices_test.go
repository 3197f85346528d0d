package problems

import (
	"crypto/sha256"
	"encoding/hex"
	"maps"
	"slices"
	"testing"

	"github.com/moby/moby/api/types/swarm"
)

func TestWordsKey_StaysWhileTheProblemLasts(t *testing.T) {
	groups := [][]string{
		{"service web1: 0 of 3 tasks run", "service web1: 2 of 10 tasks run", "service web1: its tasks end and are started again about every 1m5s"},
		{"service web2: 0 of 3 tasks run"},
		{"service 1: 0 of 3 tasks run"},
		{"service 2: 0 of 3 tasks run"},
		{"service web1: its update is paused", "service web1: its update is paused: task abc failed"},
		{"node w1 is down: heartbeat failure", "node w1 is unknown", "manager w1 is unreachable"},
		{"node w2 is down"},
		{"node w1: the disk is nearly full: /d has 1.2 GB of 9.0 GB left", "node w1: the disk is nearly full: /d has 900 MB of 9.0 GB left"},
		{"node w1: the disk is full: /d has 1 MB left"},
		{"node w1: image a:1 could not be pulled at 10:04 UTC: timeout", "node w1: image a:1 could not be pulled at 11:15 UTC: refused"},
		{"node w1: image a:2 could not be pulled at 10:04 UTC: timeout"},
		{"node w1: this machine's clock is 59s behind that of the manager 10.0.0.1", "node w1: this machine's clock is 1m2s behind that of the manager 10.0.0.1 (reported 3m0s ago)"},
		{"node w1: this machine's clock is 59s behind that of the manager 10.0.0.2"},
		{"volume db: its copy is 1 day old", "volume db: its copy is 2 days old"},
		{"3 more nodes have problems", "14 more nodes have problems"},
	}
	owner := map[string]int{}
	for i, group := range groups {
		for _, what := range group {
			key := Problem{What: what}.WordsKey()
			if j, ok := owner[key]; ok && j != i {
				t.Errorf("%q has the key of %q", what, groups[j][0])
			}
			if owner[key] = i; key != (Problem{What: group[0]}).WordsKey() {
				t.Errorf("%q has another key than %q", what, group[0])
			}
		}
	}
}

// Records of notifiers have these keys.
func TestWordsKey_IsThatOfVersionsWithoutKinds(t *testing.T) {
	sum := sha256.Sum256([]byte("w1\nnode w1: the disk is full"))
	if got := (Problem{What: "node w1: the disk is full: /d has 1 MB left", Node: "w1"}).WordsKey(); got != hex.EncodeToString(sum[:8]) {
		t.Errorf("got %s", got)
	}
}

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
