package endpoints_test

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/datastore"
	"skep/store/labelspec"
	"skep/store/object"
)

func TestState_SendsABoundPortOnlyWithItsAddresses(t *testing.T) {
	w := edgeWorld(t)
	s, r := service("s"), revision("s")
	publish(s)
	r.Bound = []labelspec.Binding{{Address: netip.MustParseAddr("127.0.0.1"), Port: uint16(s.Endpoint.Ports[0].PublishedPort)}}
	w.put(s, r, task("t", "s", "n2", swarm.TaskStateRunning, swarm.TaskStateRunning, "ingress"))
	w.follow()
	v := newFollower("n1").hear(t, w.state)
	got := v.Networks["ingress"].Services["s"]
	if len(got.Published) != 1 || got.Published[0].Published == r.Bound[0].Port || len(v.Edge) != 1 {
		t.Errorf("%+v, and the facts %v", got, v.Edge)
	}
}

func TestState_SendsAPrivatePortOnlyToNodesThatCanLimitIt(t *testing.T) {
	w := edgeWorld(t)
	s := service("s")
	ports := []swarm.PortConfig{{Protocol: "tcp", TargetPort: 5432, PublishedPort: 15432, PublishMode: swarm.PortConfigPublishModeIngress}}
	s.Spec.EndpointSpec, s.Endpoint.Ports, s.Private = &swarm.EndpointSpec{Ports: ports}, ports, datastore.Private{5432}
	w.put(s, revision("s"), task("t", "s", "n2", swarm.TaskStateRunning, swarm.TaskStateRunning, "ingress"))
	w.follow()
	older, newer := newFollower("n1"), newFollower("n1")
	newer.cursor.Format = object.CurrentFormat
	if v := older.hear(t, w.state); len(v.Networks["ingress"].Services["s"].Published)+len(v.Edge) > 0 {
		t.Errorf("a node of 1.2.0 gets %+v and %v", v.Networks["ingress"].Services["s"], v.Edge)
	}
	if facts := newer.hear(t, w.state).NewFacts(); len(facts) != 1 || !slices.Equal(facts[0].Private.Ports, []labelspec.Binding{{Port: 15432}}) {
		t.Errorf("the facts are %+v", facts)
	}

	// An update has removed the port, and the allocator has not followed yet.
	s = s.Clone().(*object.Service)
	s.Spec.EndpointSpec, s.Private = nil, nil
	w.put(s)
	w.follow()
	if v := newer.hear(t, w.state); len(v.Networks["ingress"].Services["s"].Published)+len(v.Edge) > 0 {
		t.Errorf("a removed port is published: %+v and %v", v.Networks["ingress"].Services["s"], v.Edge)
	}
}
