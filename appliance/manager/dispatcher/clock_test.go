package dispatcher_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/manager/dispatcher"
	"skep/store"
	"skep/store/object"
	"skep/store/storetest"
)

func TestRun_WaitsLongerForTheNodesOfALargeSwarm(t *testing.T) {
	runAs(t, func(s *storetest.Local) *dispatcher.Dispatcher {
		s.Write(t, func(tx *store.Tx) {
			for i := range 1000 {
				tx.Create(&object.Node{Node: swarm.Node{ID: fmt.Sprint("many", i), Status: swarm.NodeStatus{State: swarm.NodeStateReady}}})
			}
		})
		return fresh(s, nil)
	}, func(t *testing.T, w *world) { //nolint:thelper // the body of the test
		time.Sleep(39 * time.Second)
		early := w.node("many0").Status.State
		time.Sleep(2 * time.Second)
		if late := w.node("many0").Status.State; early != swarm.NodeStateUnknown || late != swarm.NodeStateDown {
			t.Errorf("the node is %s after 39 s and %s after 41 s", early, late)
		}
	})
}
