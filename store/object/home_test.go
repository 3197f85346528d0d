package object_test

import (
	"maps"
	"reflect"
	"testing"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/object"
)

func nodeWithLabels(labels map[string]string) *object.Node {
	n := new(object.Node)
	n.SetSpec(swarm.NodeSpec{Annotations: swarm.Annotations{Labels: labels}})
	return n
}

func TestNode_ShowsTheLabelsThatItWasGiven(t *testing.T) {
	for _, tt := range []struct {
		key, value string
		want       []object.Home
	}{
		{key: "skep.home.db.1", value: "data", want: []object.Home{{Service: "db", Slot: 1, Volumes: []string{"data"}}}},
		{key: "skep.home.a.b.12", value: "earlier:x,/srv/y%2Cz", want: []object.Home{{Service: "a.b", Slot: 12, Volumes: []string{"x", "/srv/y,z"}, Earlier: true}}},
		{key: "skep.home.db.1", value: "", want: []object.Home{{Service: "db", Slot: 1, Volumes: []string{""}}}},
		{key: "skep.home.db.01", value: "data"},
		{key: "skep.home.db.x", value: "data"},
		{key: "skep.home.db", value: "data"},
		{key: "zone.1", value: "a"},
	} {
		given := map[string]string{"own": "1", tt.key: tt.value}
		n := nodeWithLabels(given)
		if !reflect.DeepEqual(n.Homes, tt.want) || len(n.Spec.Labels)+len(n.Homes) != 2 {
			t.Errorf("%s=%s gave the homes %+v and the labels %v", tt.key, tt.value, n.Homes, n.Spec.Labels)
		}
		if shown := n.Shown().Spec.Labels; len(given) != 2 || !maps.Equal(shown, given) {
			t.Errorf("%v is shown as %v", given, shown)
		}
	}
}

func TestConstraints_SeeAHomeAsALabel(t *testing.T) {
	constraints, err := object.ParseConstraints([]string{"node.labels.skep.home.db.1==data"})
	if err != nil {
		t.Fatal(err)
	}
	if !object.Match(constraints, nodeWithLabels(map[string]string{"skep.home.db.1": "data"})) || object.Match(constraints, nodeWithLabels(nil)) {
		t.Error("the constraint does not select the node with the home")
	}
}
