package oscmd_test

import (
	"math/rand/v2"
	"strings"
	"testing"

	"skep/admin/cli/oscmd"
	"skep/store/object"
)

const target = "new"

// node is one that runs the system with this digest; what it is else follows in words.
func node(name, digest string, is ...string) oscmd.RollingNode {
	n := oscmd.RollingNode{ID: name, Name: name, Ready: true, OS: &object.OS{Running: object.OSSystem{Digest: digest}}}
	for _, word := range is {
		switch word {
		case "manager":
			n.Manager = true
		case "leader":
			n.Manager, n.Leader = true, true
		case "trial":
			n.OS.Trial = true
		case "staged":
			n.OS.Staged = true
		case "maintenance":
			n.Maintenance = true
		case "begun":
			n.Begun = true
		case "down":
			n.Ready, n.OS = false, nil
		case "mute":
			n.OS, n.Problem = nil, "node is not available"
		case "foreign":
			n.OS, n.Foreign = nil, true
		case "failed":
			n.OS.Failed = &object.OSFailure{OSSystem: object.OSSystem{Digest: target}, Reason: "it was not healthy"}
		}
	}
	return n
}

func TestNext(t *testing.T) {
	old := func(name string, is ...string) oscmd.RollingNode { return node(name, "old", is...) }
	done := func(name string, is ...string) oscmd.RollingNode { return node(name, target, is...) }
	tests := []struct {
		name  string
		nodes []oscmd.RollingNode
		want  string
	}{
		{"workers first, by name", []oscmd.RollingNode{old("a", "leader"), old("b", "manager"), old("z"), old("y")}, "update y"},
		{"then managers", []oscmd.RollingNode{old("a", "leader"), old("b", "manager"), done("y")}, "update b"},
		{"the leader last", []oscmd.RollingNode{old("a", "leader"), done("b", "manager"), done("y")}, "update a"},
		{"all done", []oscmd.RollingNode{done("a", "leader"), done("b")}, "done"},
		{"one at a time", []oscmd.RollingNode{old("a"), old("b", "begun")}, "wait b: the node is about to reboot"},
		{"restarting", []oscmd.RollingNode{old("a"), old("b", "down", "begun")}, "wait b: the node is not responding yet"},
		{"on trial", []oscmd.RollingNode{old("a"), done("b", "trial", "begun")}, "wait b: the node runs the update"},
		{"tasks not back", []oscmd.RollingNode{old("a"), done("b", "maintenance")}, "wait b: the node is not running its tasks"},
		{"begun by an earlier call", []oscmd.RollingNode{old("a"), done("b", "trial")}, "wait b: the node runs the update"},
		{"failed", []oscmd.RollingNode{old("a"), old("b", "failed", "begun")}, "stop b: the node rolled back"},
		{"failed in an earlier call", []oscmd.RollingNode{old("b", "failed")}, "update b"},
		{"a node is down", []oscmd.RollingNode{old("a"), old("m", "manager", "down")}, "stop m: the node is not ready"},
		{"a node does not tell", []oscmd.RollingNode{old("a"), old("b", "mute")}, "stop b: node is not available"},
		{"another operating system", []oscmd.RollingNode{old("a", "foreign"), old("b")}, "update b"},
		{"only other operating systems", []oscmd.RollingNode{old("a", "foreign")}, "done"},
	}
	for _, tt := range tests {
		if got := oscmd.NextRollingStep(tt.nodes, target).String(); !strings.HasPrefix(got, tt.want) {
			t.Errorf("%s: got %q, want %q", tt.name, got, tt.want)
		}
	}
}

// TestNext_EndsWhereverItIsInterrupted follows the steps, forgets now and then what
// was begun, and holds them to one node at a time with the leader last.
func TestNext_EndsWhereverItIsInterrupted(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for range 500 {
		nodes := []oscmd.RollingNode{node("m1", "old", "leader"), node("m2", "old", "manager"), node("m3", "old", "manager"), node("w1", "old"), node("w2", "old")}
		var updated []string
		for steps := 0; ; steps++ {
			if steps > 200 {
				t.Fatalf("does not end: %v", updated)
			}
			s := oscmd.NextRollingStep(nodes, target)
			if s.Action == oscmd.RollingDone {
				break
			}
			if s.Action == oscmd.RollingStop {
				t.Fatalf("stopped: %v", s)
			}
			away := 0
			for i := range nodes {
				n := &nodes[i]
				switch {
				case s.Action == oscmd.RollingUpdate && n.ID == s.Node.ID:
					n.Begun, n.Maintenance, n.OS.Staged = true, true, true
					updated = append(updated, n.ID)
				case s.Action == oscmd.RollingWait && n.ID == s.Node.ID && n.OS.Staged:
					n.OS = &object.OS{Running: object.OSSystem{Digest: target}, Trial: true}
				case s.Action == oscmd.RollingWait && n.ID == s.Node.ID && n.OS.Trial:
					n.OS.Trial = false
				case s.Action == oscmd.RollingWait && n.ID == s.Node.ID:
					n.Maintenance = false
				}
				if n.Maintenance || n.OS.Trial || n.OS.Staged {
					away++
				}
				if r.IntN(10) == 0 {
					n.Begun = false // another call
				}
			}
			if away > 1 {
				t.Fatalf("%d nodes at a time: %v", away, updated)
			}
		}
		if got := strings.Join(updated, " "); got != "w1 w2 m2 m3 m1" {
			t.Fatalf("order %s", got)
		}
	}
}
