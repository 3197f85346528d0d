package carotation_test

import (
	"slices"
	"testing"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/carotation"
	"skep/store/object"
)

func TestAwaited_SkipsNoManagerThatTheQuorumNeeds(t *testing.T) {
	node := func(id string, state swarm.NodeState, trusts string) *object.Node {
		n := &object.Node{}
		n.ID = id
		n.Status.State = state
		n.Description.TLSInfo.TrustRoot = trusts
		if id[0] == 'm' {
			n.ManagerStatus = &swarm.ManagerStatus{Reachability: swarm.ReachabilityReachable}
		}
		return n
	}
	const ready, down, disconnected = swarm.NodeStateReady, swarm.NodeStateDown, swarm.NodeStateDisconnected
	c := &object.Cluster{}
	c.RootCA.Rotation = &object.RootRotation{Phase: object.RotationTrust, Cert: []byte("new")}
	for name, tt := range map[string]struct {
		nodes []*object.Node
		want  []string
	}{
		"a majority is done":     {nodes: []*object.Node{node("m2", ready, "new"), node("m3", down, "old")}},
		"a majority can follow":  {nodes: []*object.Node{node("m2", ready, "old"), node("m3", down, "old")}, want: []string{"m2"}},
		"only the leader can":    {nodes: []*object.Node{node("m2", disconnected, "old"), node("m3", down, "old")}, want: []string{"m2", "m3"}},
		"half is not a majority": {nodes: []*object.Node{node("m2", disconnected, "old")}, want: []string{"m2"}},
	} {
		nodes := append([]*object.Node{node("m1", ready, "new"), node("w1", down, "old"), node("w2", ready, "new")}, tt.nodes...)
		var got []string
		for _, n := range carotation.Awaited(c, slices.Values(nodes)) {
			got = append(got, n.ID)
		}
		if !slices.Equal(got, tt.want) {
			t.Errorf("%s: got %v, want %v", name, got, tt.want)
		}
	}
}
