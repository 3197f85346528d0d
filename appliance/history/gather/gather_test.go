package gather

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/object"
	"skep/store/storetest"
)

func TestSwarm_AMachineThatHasJoinedAgainIsFoundByItsName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		state := storetest.New(t)
		for _, id := range []string{"before", "now"} {
			time.Sleep(time.Hour)
			n := new(object.Node)
			n.ID = id
			n.Description.Hostname = "w1"
			n.Status.State = swarm.NodeStateDown
			state.Write(t, func(tx *store.Tx) { tx.Create(n) })
		}
		s := Swarm{Replica: func() (*store.Snapshot, error) { return state.Snapshot(), nil }, ID: func() string { return "m1" }}
		for ref, want := range map[string]string{"": "now", "w1": "now", "before": "before"} {
			if nodes, _, err := s.Nodes(ref); err != nil || len(nodes) != 1 || nodes[0].ID != want {
				t.Errorf("%s: got %v, %v, want the node %s", ref, nodes, err, want)
			}
		}
		if _, _, err := s.Nodes("w2"); err == nil {
			t.Error("found a node that does not exist")
		}
	})
}
