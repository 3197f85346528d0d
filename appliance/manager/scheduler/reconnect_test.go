package scheduler_test

import (
	"slices"
	"testing"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/manager/scheduler"
	"skep/store"
	"skep/store/object"
)

func TestPlan_OfANewLeaderWaitsForTheNodesToConnect(t *testing.T) {
	for _, tt := range []struct {
		name  string
		state swarm.NodeState // of the second node
		after time.Duration
		want  []string
	}{
		{"connects", swarm.NodeStateReady, time.Second, []string{"web-1 n1", "web-2 n2"}},
		{"is down", swarm.NodeStateDown, time.Second, []string{"web-1 n1", "web-2 n1"}},
		{"stays away", swarm.NodeStateUnknown, 3 * time.Second, []string{"web-1 n1", "web-2 n1"}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			s, web := swarmOf(t, swarm.ServiceSpec{}, node("n1"), node("n2", func(n *object.Node) { n.Status.State = swarm.NodeStateUnknown }))
			create(t, s, pending(web, 1), pending(web, 2))
			plan, began, before := new(scheduler.Scheduler).Plan, time.Unix(1e9, 0), s.Snapshot()
			if c, next := plan(nil, s.Since(0), began); len(c.Update) > 0 || next.Sub(began) != 3*time.Second {
				t.Fatalf("decided %q, and looks again at %v", describe(c), next)
			}
			s.Write(t, func(tx *store.Tx) {
				old, _ := before.Nodes.Get("n2")
				n := old.Clone().(*object.Node)
				n.Status.State = tt.state
				tx.Update(n)
			})
			if c, _ := plan(nil, s.Since(before.Index), began.Add(tt.after)); !slices.Equal(describe(c), tt.want) {
				t.Errorf("decided %q, want %q", describe(c), tt.want)
			}
		})
	}
}
