package orchestrator_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/manager/orchestrator"
	"skep/store"
	"skep/store/object"
	"skep/store/storetest"
)

func TestConcerned(t *testing.T) {
	s := storetest.New(t)
	s.Write(t, func(tx *store.Tx) {
		tx.Create(&object.Cluster{ID: "c"})
		tx.Create(&object.Node{Node: swarm.Node{ID: "n"}})
		tx.Create(&object.Service{Service: swarm.Service{ID: "global", Spec: swarm.ServiceSpec{Mode: swarm.ServiceMode{Global: new(swarm.GlobalService)}}}})
		tx.Create(&object.Task{ID: "1", ServiceID: "here", NodeID: "n"})
		tx.Create(&object.Task{ID: "2", ServiceID: "other", NodeID: "o"})
	})
	for i, step := range []struct {
		change func(*object.Cluster, *object.Node)
		want   string
	}{
		{func(_ *object.Cluster, n *object.Node) { n.Status.State = swarm.NodeStateUnknown }, "global"},
		{func(_ *object.Cluster, n *object.Node) { n.Generation, n.Description.TLSInfo.TrustRoot = 7, "new" }, "global"},
		{func(_ *object.Cluster, n *object.Node) { n.Status.State = swarm.NodeStateDown }, "global here"},
		{func(_ *object.Cluster, n *object.Node) { n.Status.State = swarm.NodeStateReady }, "global here"},
		{func(_ *object.Cluster, n *object.Node) { n.Spec.Availability = swarm.NodeAvailabilityDrain }, "global here"},
		{func(c *object.Cluster, _ *object.Node) { c.GossipKeys.Version++ }, "global"},
	} {
		prev := s.Snapshot()
		s.Write(t, func(tx *store.Tx) {
			c, n := prev.Cluster().Clone(), prev.Get(object.KindNode, "n").Clone()
			step.change(c.(*object.Cluster), n.(*object.Node))
			tx.Update(c)
			tx.Update(n)
		})
		ids := orchestrator.Concerned(prev, s.Since(prev.Index))
		slices.Sort(ids)
		if got := strings.Join(slices.Compact(ids), " "); got != step.want {
			t.Errorf("step %d: got %s, want %s", i, got, step.want)
		}
	}
}
