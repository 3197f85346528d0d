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

func TestServe_WaitsForThePeriodThatTheNodeWasTold(t *testing.T) {
	run(t, func(t *testing.T, w *world) {
		t.Helper()
		c := &object.Cluster{ID: "c"}
		c.Spec.Dispatcher.HeartbeatPeriod = time.Minute
		c.Meta = w.store.Write(t, func(tx *store.Tx) { tx.Create(c) }).Cluster().Meta
		a, m := w.dial()
		c.Spec.Dispatcher.HeartbeatPeriod = time.Second
		w.store.Write(t, func(tx *store.Tx) { tx.Update(c) })
		a.assignments()
		time.Sleep(m.Welcome.Period)
		if ended, err := a.ended(); ended {
			t.Errorf("the session ended before its heartbeat was due: %v", err)
		}
	})
}
