package swarmapi

import (
	"testing"

	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/object"
	"skep/store/storetest"
)

func TestEligibleNodes_LeavesOutNodesThatCannotRunTheImage(t *testing.T) {
	s := storetest.New(t)
	s.Write(t, func(tx *store.Tx) {
		for _, architecture := range []string{"amd64", "arm64"} {
			n := &object.Node{}
			n.ID, n.Description.Platform.Architecture, n.Status.State = architecture, architecture, swarm.NodeStateReady
			tx.Create(n)
		}
	})
	var spec swarm.ServiceSpec
	spec.TaskTemplate.Placement = &swarm.Placement{Platforms: []swarm.Platform{{Architecture: "arm64"}}}
	if got := eligibleNodes(s.Snapshot(), spec); len(got) != 1 || got[0].ID != "arm64" {
		t.Errorf("got %d nodes, want only arm64", len(got))
	}
}
