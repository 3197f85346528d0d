package proxyapi

import (
	"slices"

	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/httproute"
	"skep/store/object"
)

// outdatedFor returns the services that a node's HTTP proxy may route wrongly. The proxy is a process of its own.
// While the node's main process is away (stopped, locked or disconnected), the proxy keeps serving with the routes
// and tasks that it last knew. A service with routes is listed if it was updated since then, or if one of its tasks
// has started or ended.
func outdatedFor(s *store.Snapshot, n *object.Node) (names []string) {
	if object.NodeReasonOf(n.Status) != object.NodeAway {
		return nil
	}
	for svc := range s.Services.All() {
		if len(httproute.Routes(s, svc)) == 0 {
			continue
		}
		// n.StateSince is when the process went away. All these times are Unix nanoseconds.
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
