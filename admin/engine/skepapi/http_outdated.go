package skepapi

import (
	"slices"

	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/httproute"
	"skep/store/object"
)

// outdatedFor returns the names of the services whose routes or tasks have changed since a node's
// process went away. Its proxy serves on with what it last knew.
func outdatedFor(s *store.Snapshot, n *object.Node) (names []string) {
	if object.NodeReasonOf(n.Status) != object.NodeAway {
		return nil
	}
	for svc := range s.Services.All() {
		if len(httproute.Routes(s, svc)) == 0 {
			continue
		}
		changed := svc.UpdatedAt.UnixNano() > n.StateSince
		for t := range s.Tasks.By(store.ByService, svc.ID) {
			began := t.RunningSince > n.StateSince
			ended := t.RunningSince != 0 && t.Status.State != swarm.TaskStateRunning && t.AppliedAt > n.StateSince
			changed = changed || began || ended
		}
		if changed {
			names = append(names, svc.Spec.Name)
		}
	}
	slices.Sort(names)
	return names
}
