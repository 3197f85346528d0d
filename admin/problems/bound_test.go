package problems

import (
	"testing"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/labelspec"
	"skep/store/object"
)

func TestBoundOnOlderNodes(t *testing.T) {
	older := swarm.Node{ID: "older", Status: swarm.NodeStatus{State: swarm.NodeStateReady}}
	current := older
	current.ID, current.Description.Engine.Labels = "current", object.WithFormat(nil)
	for label, want := range map[string]int{"": 0, "127.0.0.1:80": 1} {
		s := swarm.Service{Endpoint: swarm.Endpoint{Ports: []swarm.PortConfig{{PublishedPort: 80}}}}
		s.Spec.Labels = map[string]string{labelspec.PublishAddress: label}
		got := boundOnOlderNodes(Facts{Level: object.CurrentFormat, Nodes: []swarm.Node{older, current}, Services: []swarm.Service{s}})
		if len(got) != want {
			t.Errorf("%q: %+v", label, got)
		}
	}
}
