package scheduler_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/labelspec"
	"skep/store/object"
)

func TestPlan_PrefersNodesThatOthersReach(t *testing.T) {
	for name, tt := range map[string]struct {
		// reports has, for n1, n2 and so on, the nodes that it does not reach. n1 is the manager.
		reports []string
		want    string
	}{
		"no broken path":               {reports: []string{"", ""}, want: "n1 n2"},
		"a new worker reaches no task": {reports: []string{"", "n1", ""}, want: "n1 n3"},
		"both ends report it":          {reports: []string{"n2", "n1"}, want: "n1"},
		"only the worker has tasks":    {reports: []string{"n2", ""}, want: "n1"},
		"nobody reaches the manager":   {reports: []string{"", "n1", "n1"}, want: "n2 n3"},
		"a node that has left":         {reports: []string{"", "n9"}, want: "n1 n2"},
	} {
		var nodes []*object.Node
		for i, unreached := range tt.reports {
			n := node(fmt.Sprint("n", i+1))
			n.Description.Engine.Labels = map[string]string{labelspec.Unreached: unreached}
			nodes = append(nodes, n)
		}
		nodes[0].Spec.Role = swarm.NodeRoleManager
		s, svc := swarmOf(t, swarm.ServiceSpec{}, nodes...)
		create(t, s, pending(svc, 1), pending(svc, 2), pending(svc, 3))
		placed := fmt.Sprint(once(s, time.Now()))
		for _, n := range nodes {
			if strings.Contains(placed, " "+n.ID) != strings.Contains(tt.want, n.ID) {
				t.Errorf("%s: got %s, want only and all of %s", name, placed, tt.want)
			}
		}
	}
}
