package problems_test

import (
	"strings"
	"testing"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/problems"
	"skep/admin/problems/problemstest"
	"skep/store/labelspec"
)

func sentences(f problems.Facts) string {
	var all []string
	for _, p := range problems.Find(f) {
		all = append(all, p.What, p.Hint)
	}
	return strings.Join(all, "\n")
}

func TestFind_NodeInMaintenanceIsNotToBeRemoved(t *testing.T) {
	f, n := problemstest.Well(), swarm.Node{ID: "w", Status: swarm.NodeStatus{State: "down"}}
	n.Spec.Labels = map[string]string{labelspec.Maintenance: "active"}
	f.Nodes = append(f.Nodes, n)
	if got := sentences(f); strings.Contains(got, "node rm") || !strings.Contains(got, "in maintenance") {
		t.Errorf("got %q", got)
	}
}
