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
)

const (
	usagePath = "/skep/usage"
	// maxUsages limits a node's reply, in bytes.
	maxUsages = 4 << 20
	// usageTimeout limits the request to one node, and maxUsageRequests how many run at once.
	usageTimeout     = 3 * time.Second
	maxUsageRequests = 32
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
	nodes := map[string]bool{}
	for t := range s.Tasks.By(store.ByService, o.ID) {
		if t.Status.State == swarm.TaskStateRunning {
			nodes[t.NodeID] = true
		}
	}
	all := a.usagesOn(r.Context(), s, slices.Collect(maps.Keys(nodes)))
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
	return httpapi.WriteJSON(w, http.StatusOK, a.usagesOn(r.Context(), s, []string{n.ID}))
}

// usagesOn returns the counters of the tasks on some nodes. A node that does not reply has none, and
// no node speaks for the tasks of another.
func (a *MonitorAPI) usagesOn(ctx context.Context, s *store.Snapshot, nodes []string) api.Usages {
	self := a.Swarm.Info(ctx).NodeID
	replies, errs := askEach(nodes, maxUsageRequests, func(node string) (api.Usages, error) {
		if n, ok := s.Nodes.Get(node); !ok || n.Status.State != swarm.NodeStateReady {
			return nil, errNodeDown
		}
		return a.usagesOf(ctx, node, self)
	})
	all := api.Usages{}
	for i, reply := range replies {
		if errs[i] != nil {
			continue
		}
		for id, usage := range reply {
			if t, ok := s.Tasks.Get(id); ok && t.NodeID == nodes[i] {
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
