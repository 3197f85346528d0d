package membership_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/moby/moby/api/types/swarm"
)

func TestRaftData_ThatTheNodeDidNotMakeIsKept(t *testing.T) {
	w := &world{T: t}
	m, n := w.add("m"), w.add("n")
	m.init()
	leave := func() {
		if err := n.Leave(t.Context(), true); err != nil {
			t.Fatal(err)
		}
	}
	for i, step := range []struct {
		name string
		do   func()
	}{
		{"init", func() { n.init() }},
		{"leave of a manager that was recovered", func() {
			if _, err := n.Init(t.Context(), swarm.InitRequest{ForceNewCluster: true}); err != nil {
				t.Fatal(err)
			}
			leave()
		}},
		{"join", func() { n.join(m.tokens().Worker, m) }},
		{"leave of a worker", leave},
	} {
		copied := filepath.Join(n.dir, "raft", "copied")
		if err := os.MkdirAll(copied, 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(copied, "raft.db"), []byte(step.name), 0o600); err != nil {
			t.Fatal(err)
		}
		// A copy of the node's own replica names the same swarm.
		if locks, _ := filepath.Glob(filepath.Join(n.dir, "raft", "*", "lock")); len(locks) > 0 {
			if err := os.Link(locks[0], filepath.Join(copied, "lock")); err != nil {
				t.Fatal(err)
			}
		}
		step.do()
		kept, _ := filepath.Glob(filepath.Join(n.dir, "raft.earlier-*", "*"))
		if len(kept) != i+1 {
			t.Fatalf("after the %s there are %q", step.name, kept)
		}
		if text, err := os.ReadFile(filepath.Join(kept[i], "raft.db")); string(text) != step.name {
			t.Errorf("after the %s: %q, %v", step.name, text, err)
		}
	}
}
