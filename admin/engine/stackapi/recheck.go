package stackapi

import (
	"context"
	"net/http"
	"slices"
	"time"

	"skep/admin"
	"skep/admin/engine/httpapi"
	"skep/admin/engine/remote"
	"skep/admin/engine/swarmstate"
	"skep/store"
	"skep/store/object"
)

// A release is also judged by an unchanged web server in front of a service that it changes. The nodes have long stopped
// asking that server's tasks for their routes, so the leader tells them to begin again.

const (
	// recheckTimeout limits the wait for a node.
	recheckTimeout = 2 * time.Second
	// recheckInterval is how often a release repeats that, because a node asks less and less often.
	recheckInterval = 15 * time.Second
)

// PeerRoutes returns the route at which a node hears of that.
func (a *API) PeerRoutes() []admin.Route {
	return []admin.Route{a.Router.Read("GET /skep/services/{id}/recheck", func(w http.ResponseWriter, r *http.Request) error {
		a.Recheck(r.PathValue("id"))
		return httpapi.WriteJSON(w, http.StatusOK, struct{}{})
	})}
}

// recheckRoutes has the nodes ask the unchanged services with a route that decide a release.
func (a *API) recheckRoutes(ctx context.Context, s *store.Snapshot, r *object.Release) {
	if a.Recheck == nil {
		return
	}
	ctx, cancel := context.WithTimeout(admin.WithPrincipal(ctx, admin.Principal{Role: admin.Viewer}), recheckTimeout)
	defer cancel()
	for _, step := range r.Steps {
		if step.Action != object.StepKeep || step.Bystander || !object.HasRoute(step.Spec) {
			continue
		}
		live, err := swarmstate.FindService(s, step.Name)
		if err != nil {
			continue // the release reports that
		}
		a.Recheck(live.ID)
		var nodes []*object.Node
		for t := range s.Tasks.By(store.ByService, live.ID) {
			if n, ok := s.Nodes.Get(t.NodeID); ok && !object.Ended(t.Status.State) && !slices.Contains(nodes, n) {
				nodes = append(nodes, n)
			}
		}
		// A node that does not answer, or has an earlier version, only leaves its tasks unasked.
		remote.Each(nodes, func(n *object.Node) (struct{}, error) {
			return remote.Get[struct{}](ctx, a.Nodes, n.ID, "/skep/services/"+live.ID+"/recheck", httpapi.MaxJSON)
		})
	}
}
