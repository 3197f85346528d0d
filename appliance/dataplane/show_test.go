package dataplane

import (
	"fmt"
	"testing"
	"testing/synctest"

	"skep/appliance/wire"
)

func TestOverlays_AreThoseOfTheViewWithThisNodesContainers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.run(t)
		if list := w.Overlays(); len(list) != 0 {
			t.Errorf("outside a swarm: %+v", list)
		}
		w.Set(view(1, members(meshNetwork(), nil), members(front(), []wire.NetworkService{web("10.0.1.2")},
			task("ta", "n1", wire.EndpointPrepared, "10.0.1.3"), task("tb", "n2", wire.EndpointActive, "10.0.1.4"))))
		if _, err := w.Connect(t.Context(), inFront("a", "10.0.1.3/24")); err != nil {
			t.Fatal(err)
		}
		var got string
		for _, n := range w.Overlays() {
			got += fmt.Sprintln(n.Name, n.Driver, n.Scope, n.Ingress, n.IPAM.Config[0].Subnet, n.Containers["a"].IPv4Address.IsValid(), n.Peers)
		}
		const want = "Front overlay swarm false 10.0.1.0/24 true [{n1 192.0.2.1} {n2 192.0.2.2}]\n" +
			"ingress overlay swarm true 10.0.0.0/24 false [{n1 192.0.2.1} {n2 192.0.2.2} {n3 192.0.2.3}]\n"
		if got != want {
			t.Errorf("got\n%swant\n%s", got, want)
		}
		s := w.OverlayServices("front")["Web"]
		if s.VIP != addr("10.0.1.2") || len(s.Tasks) != 1 || s.Tasks[0].Name != "web.tb" || s.Tasks[0].Info["Host IP"] != "192.0.2.2" {
			t.Errorf("service: %+v", s)
		}
	})
}
