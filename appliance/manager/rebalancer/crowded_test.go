package rebalancer

import (
	"testing"

	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/object"
	"skep/store/storetest"
)

func TestPinned_ByThePlatformOfTheImage(t *testing.T) {
	s := storetest.New(t)
	s.Write(t, func(tx *store.Tx) {
		for _, architecture := range []string{"amd64", "arm64"} {
			n := &object.Node{}
			n.ID, n.Description.Platform.Architecture = architecture, architecture
			tx.Create(n)
		}
	})
	n, _ := s.Snapshot().Nodes.Get("arm64")
	for architecture, want := range map[string]bool{"arm64": true, "": false} {
		svc := &object.Service{}
		svc.Spec.TaskTemplate.Placement = &swarm.Placement{Platforms: []swarm.Platform{{Architecture: architecture}}}
		if got := pinned(s.Snapshot(), svc, n); got != want {
			t.Errorf("image for %q: got %v, want %v", architecture, got, want)
		}
	}
}
