package hostapi

import (
	"context"
	"net/http"
	"slices"
	"sync"

	"github.com/moby/moby/api/types/container"

	"skep/admin"
)

// maxRuns is how many containers of operators are remembered.
const maxRuns = 4096

// operatorRuns has the IDs of the last containers that operators have created on this node.
type operatorRuns struct {
	mu  sync.Mutex
	ids []string // guarded by mu
}

// created notes a new container, unless an admin made it.
func (o *operatorRuns) created(ctx context.Context, id string) {
	if admin.Caller(ctx).Role >= admin.Admin {
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.ids = append(o.ids[max(len(o.ids)-maxRuns+1, 0):], id)
}

func (o *operatorRuns) has(id string) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.Contains(o.ids, id)
}

// forRun opens a route to operators for the containers in runs. With unstarted it does so only
// until the container's first start.
func (a *ContainerAPI) forRun(route admin.Route, unstarted bool) admin.Route {
	route.ForOperator = func(r *http.Request) bool {
		c, err := a.Containers.Inspect(r.Context(), r.PathValue("id"), false)
		if err != nil || !a.runs.has(c.ID) || unstarted && (c.State == nil || c.State.Status != container.StateCreated) {
			return false
		}
		r.SetPathValue("id", c.ID) // a name may be another container's when the handler runs
		return true
	}
	return route
}
