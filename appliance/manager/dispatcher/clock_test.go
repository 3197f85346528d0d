package dispatcher_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/manager/dispatcher"
	"skep/appliance/wire"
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
		w.beginAndEnd("again") // it has to get through the same crowd
		time.Sleep(39 * time.Second)
		early := w.node("many0").Status.State
		w.downAfter("again", time.Second)
		if late := w.node("many0").Status.State; early != swarm.NodeStateUnknown || late != swarm.NodeStateDown {
			t.Errorf("the node is %s after 39 s and %s after 40 s", early, late)
		}
	})
}

// beginAndEnd has a new node begin a session and end it.
func (w *world) beginAndEnd(id string) {
	w.Helper()
	w.store.Write(w.T, func(tx *store.Tx) { tx.Create(&object.Node{Node: swarm.Node{ID: id}}) })
	conn, hello := w.connect(id), &wire.Message{Hello: &wire.Hello{Protocol: wire.Protocol}}
	if err := errors.Join(wire.NewConn(conn).Send(hello, time.Minute), conn.Close()); err != nil {
		w.Fatal(err)
	}
}

func (w *world) downAfter(node string, wait time.Duration) {
	w.Helper()
	time.Sleep(wait - time.Second/2)
	early := w.node(node).Status.State
	time.Sleep(time.Second)
	if late := w.node(node).Status.State; early != swarm.NodeStateDisconnected || late != swarm.NodeStateDown {
		w.Errorf("node %s is %s before %s and %s after", node, early, wait, late)
	}
}

func TestRun_WaitsLongerWhenManySessionsEnd(t *testing.T) {
	for nodes, wait := range map[int]time.Duration{99: 15 * time.Second, 500: 20 * time.Second} {
		run(t, func(t *testing.T, w *world) {
			t.Helper()
			time.Sleep(time.Minute) // the leader is not new
			for i := range nodes {
				w.beginAndEnd(fmt.Sprint("many", i))
			}
			w.downAfter("many0", wait)
			w.beginAndEnd("alone")
			w.downAfter("alone", 15*time.Second)
		})
	}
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
