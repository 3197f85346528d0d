package problems

import (
	"fmt"
	"slices"
	"testing"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/object"
)

func TestShared_AnnouncesTheLastRecordsOfVolumes(t *testing.T) {
	for _, tt := range []struct {
		removed, nodes int
		want           bool
	}{
		{removed: 229, nodes: 2},
		{removed: 230, nodes: 2, want: true},
		{removed: 256, nodes: 1},
	} {
		n := &object.Node{}
		for i := range tt.removed {
			n.SetHome(object.Home{Service: fmt.Sprint("db", i), Slot: 1, Volumes: []string{fmt.Sprint("data", i)}})
		}
		nodes := make([]swarm.Node, tt.nodes)
		nodes[0] = n.Shown()
		found := Shared(Facts{Nodes: nodes})
		if slices.ContainsFunc(found, func(p Problem) bool { return p.Kind == HomesFilling }) != tt.want {
			t.Errorf("%+v: %+v", tt, found)
		}
	}
}
