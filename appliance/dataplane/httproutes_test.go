package dataplane

import (
	"context"
	"fmt"
	"testing"

	"skep/appliance/wire"
	"skep/net/proxyconfig"
	"skep/store/httpspec"
	"skep/store/labelspec"
)

func routed(id, node string, state wire.EndpointState, address string, ports ...uint16) wire.Endpoint {
	e := onMesh("web", id, node, state, address, 8000, 0)
	for _, port := range ports {
		e.Ports = append(e.Ports, wire.MeshPort{Protocol: "tcp", Target: port})
	}
	return e
}

func TestPlan_BackendsOfTheProxy(t *testing.T) {
	v := view(1, members(meshNetwork(), []wire.NetworkService{publishing("web", "preserve")},
		routed("t1", "n1", wire.EndpointActive, "10.0.0.1", 81),
		routed("t2", "n2", wire.EndpointActive, "10.0.0.2", 80), // from before a change of the port
		routed("t3", "n2", wire.EndpointActive, "10.0.0.3"),     // from before the first route
		routed("t4", "n2", wire.EndpointDraining, "10.0.0.4", 81),
		routed("t5", "n2", wire.EndpointPrepared, "10.0.0.5", 81),
		routed("t6", "n3", wire.EndpointActive, "10.0.0.6", 81)))
	site := &wire.ServiceRoutes{Service: "web", Name: "web", Created: 2, Routes: []wire.Route{{Spec: httpspec.Route{Port: 81}}}}
	v.Edge = map[string]wire.EdgeFact{
		"a": {Routes: site}, "b": {Routes: &wire.ServiceRoutes{Name: "older", Created: 1, Routes: site.Routes}},
		"p": {Proxy: &wire.Proxy{}}, "r": {Relay: &wire.Relay{Service: "web"}},
	}
	in := at(v)
	in.suspected["n3"] = true
	describe := func() (text string) {
		c := plan(nil, in).proxy()
		for _, r := range c.Routes {
			text += fmt.Sprintln(r.Service, r.Backends)
		}
		for _, r := range c.Relays {
			text += fmt.Sprintln(r.Port, r.Backends, r.Draining)
		}
		return text
	}
	const relay = "80 [10.0.0.1:8000 10.0.0.2:8000 10.0.0.3:8000] [10.0.0.4:8000]\n"
	if got := describe(); got != "older []\nweb [10.0.0.1:81 10.0.0.2:80]\n"+relay {
		t.Errorf("with one port:\n%s", got)
	}
	site.Routes = append(site.Routes, wire.Route{Spec: httpspec.Route{Port: 82}})
	if got := describe(); got != "older []\nweb [10.0.0.1:81]\nweb []\n"+relay {
		t.Errorf("with two ports:\n%s", got)
	}
}

func TestPlan_MarksTheRoutesOfAServiceInAGap(t *testing.T) {
	v, routes := view(1, members(meshNetwork(), nil)), []wire.Route{{Spec: httpspec.Route{Port: 80}}}
	v.Edge = map[string]wire.EdgeFact{
		"a": {Routes: &wire.ServiceRoutes{Service: "web", Routes: routes}}, "a/gap": {Gap: &wire.Gap{Service: "web"}},
		"b": {Routes: &wire.ServiceRoutes{Service: "other", Routes: routes}},
	}
	if got := plan(nil, at(v)).proxy().Routes; !got[0].InGap || got[1].InGap {
		t.Errorf("got %+v", got)
	}
}

func TestPlan_AProxyKeepsTheMeshWithoutPorts(t *testing.T) {
	v := view(1, members(meshNetwork(), nil))
	if d := plan(nil, at(v)); d.mesh != nil || d.proxy().HTTP {
		t.Error("a node without the proxy has a mesh or a proxy")
	}
	v.Edge = map[string]wire.EdgeFact{"p": {Proxy: &wire.Proxy{}}}
	if d := plan(nil, at(v)); d.mesh == nil || !d.proxy().HTTP {
		t.Error("a node with the proxy lacks it, or the mesh")
	}
}

// The stored view may be from before the proxy was enabled, or before a route was added.
func TestPlane_LeavesAnEarlierProxyAloneUntilTheViewIsCurrent(t *testing.T) {
	for _, earlier := range []bool{true, false} {
		w, sets, addresses := newWorld(t), 0, 0
		w.cfg.EarlierProxy = earlier
		w.cfg.Proxy = func(context.Context, proxyconfig.Config) error {
			sets++
			return nil
		}
		w.cfg.Addresses = func(_ string, all []wire.Address) { addresses = len(all) }
		for _, stored := range []bool{true, false} {
			v := view(1, members(meshNetwork(), nil))
			v.Stored, v.Edge = stored, map[string]wire.EdgeFact{"a": {Address: &wire.Address{}}}
			w.Set(v)
			sets, addresses = 0, 0
			if err := w.apply(t.Context()); err != nil || (sets == 0) != (earlier && stored) || addresses != 1 {
				t.Errorf("earlier proxy %v, stored view %v: set %d times, %d addresses, %v", earlier, stored, sets, addresses, err)
			}
		}
	}
}

func TestPlan_APortAtOneAddressNeedsTheMeshToo(t *testing.T) {
	v := view(1, members(meshNetwork(), []wire.NetworkService{{Network: "mesh", ID: "web"}}))
	v.Edge = map[string]wire.EdgeFact{"b": {Bound: &wire.Bound{Service: "web", Ports: []labelspec.Binding{{Address: addr("127.0.0.1"), Port: 80}}}}}
	if d := plan(nil, at(v)); d.mesh == nil || len(d.mesh.Published) != 1 {
		t.Errorf("the mesh is %+v", d.mesh)
	}
}
