package endpoints_test

import (
	"net/netip"
	"testing"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/labelspec"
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
