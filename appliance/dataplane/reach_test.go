package dataplane

import (
	"fmt"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"skep/appliance/wire"
)

// reachWorld returns n1 with a container on the network Front, and the mesh. The node n2 has a task on
// each. Only the one on the mesh answers.
func reachWorld(t *testing.T) (w *world, replace func(version uint64)) {
	t.Helper()
	w = newWorld(t)
	w.echoes = map[netip.Addr]time.Duration{addr("10.0.0.4"): 1}
	w.run(t)
	ports := []wire.MeshPort{{Protocol: "tcp", Published: 8080, Target: 80}}
	mesh := members(meshNetwork(), []wire.NetworkService{{Network: "mesh", ID: "web", Name: "Web", Published: ports}},
		wire.Endpoint{Network: "mesh", ID: "tm", Service: "web", Node: "n2", State: wire.EndpointActive, Addresses: addrs("10.0.0.4"), Ports: ports})
	replace = func(version uint64) {
		w.Set(view(version, mesh, members(front(), []wire.NetworkService{web("10.0.1.2")},
			task("ta", "n1", wire.EndpointActive, "10.0.1.3"), task(fmt.Sprint("t", version), "n2", wire.EndpointActive, "10.0.1.4"))))
		synctest.Wait()
	}
	replace(1)
	if _, err := w.Connect(t.Context(), inFront("a", "10.0.1.3/24")); err != nil {
		t.Fatal(err)
	}
	go func() { _ = w.WatchReach(t.Context(), func() {}) }() // it has no error
	return w, replace
}

func TestReach_NamesOneNetworkThatIsBroken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, _ := reachWorld(t)
		<-time.After(reachInterval + reachMisses*reachRetry)
		if got := fmt.Sprint(w.Unreached()); got != "map[Front:[192.0.2.2]]" {
			t.Errorf("got %s", got)
		}
		if nodes, network := w.SilentNodes(), w.UnreachedNetwork(t.Context(), "a"); nodes != "n2" || network != "Front" {
			t.Errorf("the scheduler is told of %q, and a new task of %q", nodes, network)
		}
		w.Set(view(2, members(front(), nil)))
		<-time.After(2 * reachRetry)
		if got := w.Unreached(); len(got) > 0 || w.SilentNodes() != "" {
			t.Errorf("without the task: %v", got)
		}
	})
}

func TestReach_IgnoresTasksThatEndAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, replace := reachWorld(t)
		for version := range uint64(60) {
			<-time.After(time.Second)
			replace(version + 2)
			if got := w.Unreached(); len(got) > 0 {
				t.Fatalf("got %v", got)
			}
		}
	})
}
