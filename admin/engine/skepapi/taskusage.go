package skepapi

import (
	"context"
	"maps"
	"net/http"
	"slices"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin"
	"skep/admin/api"
	"skep/admin/engine/httpapi"
	"skep/admin/engine/remote"
	"skep/admin/engine/swarmstate"
	"skep/store"
	"skep/store/object"
)

const (
	usagePath = "/skep/usage"
	// maxUsages limits a node's reply, in bytes.
	maxUsages = 4 << 20
	// usageTimeout limits the request to one node.
	usageTimeout = 3 * time.Second
)

// usageRoute replies to a manager with the counters of this node's tasks.
func (a *MonitorAPI) usageRoute() admin.Route {
	return a.Router.Read("GET "+usagePath, func(w http.ResponseWriter, _ *http.Request) error {
		return httpapi.WriteJSON(w, http.StatusOK, a.ownUsages())
	})
}

func (a *MonitorAPI) ownUsages() api.Usages {
	if a.Usages == nil {
		return api.Usages{}
	}
	return a.Usages()
}

// serviceUsage replies with the counters of a service's running tasks.
func (a *MonitorAPI) serviceUsage(w http.ResponseWriter, r *http.Request) error {
	s, err := a.State.Read(r.Context())
	if err != nil {
		return err
	}
	o, err := swarmstate.FindService(s, r.PathValue("id"))
	if err != nil {
		return err
	}
	nodes := map[string]*object.Node{}
	for t := range s.Tasks.By(store.ByService, o.ID) {
		if n, ok := s.Nodes.Get(t.NodeID); ok && t.Status.State == swarm.TaskStateRunning {
			nodes[n.ID] = n
		}
	}
	all := a.usagesOn(r.Context(), s, slices.Collect(maps.Values(nodes)))
	maps.DeleteFunc(all, func(id string, _ api.Usage) bool {
		t, ok := s.Tasks.Get(id)
		return !ok || t.ServiceID != o.ID
	})
	return httpapi.WriteJSON(w, http.StatusOK, all)
}

// nodeUsage replies with the counters of a node's running tasks.
func (a *MonitorAPI) nodeUsage(w http.ResponseWriter, r *http.Request) error {
	s, err := a.State.Read(r.Context())
	if err != nil {
		return err
	}
	n, err := s.Nodes.Find(r.PathValue("id"))
	if err != nil {
		return err
	}
	return httpapi.WriteJSON(w, http.StatusOK, a.usagesOn(r.Context(), s, []*object.Node{n}))
}

// usagesOn returns the counters of the tasks on some nodes. A node that does not reply has none, and
// no node speaks for the tasks of another.
func (a *MonitorAPI) usagesOn(ctx context.Context, s *store.Snapshot, nodes []*object.Node) api.Usages {
	self := a.Swarm.Info(ctx).NodeID
	answers := remote.Each(nodes, func(n *object.Node) (api.Usages, error) {
		if n.Status.State != swarm.NodeStateReady {
			return nil, errNodeDown
		}
		return a.usagesOf(ctx, n.ID, self)
	})
	all := api.Usages{}
	for _, answer := range answers {
		if answer.Err != nil {
			continue
		}
		for id, usage := range answer.Value {
			if t, ok := s.Tasks.Get(id); ok && t.NodeID == answer.Node.ID {
				all[id] = usage
			}
		}
	}
	return all
}

func (a *MonitorAPI) usagesOf(ctx context.Context, node, self string) (api.Usages, error) {
	if node == self {
		return a.ownUsages(), nil
	}
	ctx, cancel := context.WithTimeout(ctx, usageTimeout)
	defer cancel()
	return remote.Get[api.Usages](ctx, a.Nodes, node, usagePath, maxUsages)
}
