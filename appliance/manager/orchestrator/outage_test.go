package orchestrator_test

import (
	"testing"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/manager/orchestrator"
	"skep/store"
	"skep/store/object"
)

func TestPlan_KeepsATaskThatOnlyItsSilentNodeCanRun(t *testing.T) {
	pinned := with(replicas(1), func(s *swarm.ServiceSpec) {
		s.TaskTemplate.Placement = &swarm.Placement{Constraints: []string{"node.id==" + downNode}}
	})
	once := with(global, func(s *swarm.ServiceSpec) {
		s.TaskTemplate.RestartPolicy = &swarm.RestartPolicy{Condition: swarm.RestartPolicyConditionNone}
	})
	for name, c := range map[string]struct {
		spec    swarm.ServiceSpec
		slot    int
		silent  time.Duration
		reason  object.NodeReason
		drained bool
		kept    bool
	}{
		"pinned":              {spec: pinned, slot: 1, silent: time.Minute, kept: true},
		"global":              {spec: global, silent: time.Minute, kept: true},
		"global, no restarts": {spec: once},
		"free to move":        {spec: replicas(1), slot: 1},
		"silent for long":     {spec: pinned, slot: 1, silent: 5 * time.Minute},
		"the node has left":   {spec: pinned, slot: 1, reason: object.NodeLeft},
		"the user drains it":  {spec: pinned, slot: 1, drained: true},
	} {
		s := set(t, c.spec, task{id: "a", slot: c.slot, node: downNode, desired: "running", state: "running"})
		now := time.Now()
		old, _ := s.Snapshot().Nodes.Get(downNode)
		s.Write(t, func(tx *store.Tx) {
			n := old.Clone().(*object.Node)
			n.StateSince = now.Add(-c.silent).UnixNano()
			n.Status.Message = string(c.reason)
			if c.drained {
				n.Spec.Availability = swarm.NodeAvailabilityDrain
			}
			tx.Update(n)
		})
		changes, next := orchestrator.Plan(s.Snapshot(), s.service.ID, now)
		if kept := len(changes.Update) == 0; kept != c.kept || kept && next.Sub(now) != 5*time.Minute-c.silent {
			t.Errorf("%s: kept: %t, for %v", name, kept, next.Sub(now))
		}
	}
}
