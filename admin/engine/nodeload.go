package engine

import (
	"context"
	"net/http"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin"
	"skep/admin/overview"
	"skep/store/object"
	"skep/store/pace"
)

const (
	loadPath = "/skep/load"
	// maxLoad limits a node's reply, in bytes.
	maxLoad = 4 << 10
)

// loadRoute replies with the CPU and memory that this machine has in use.
func (a *API) loadRoute() admin.Route {
	return a.read("GET "+loadPath, func(w http.ResponseWriter, r *http.Request) error {
		load, err := a.meter.Read(r.Context())
		if err != nil {
			return err
		}
		return writeJSON(w, http.StatusOK, load)
	})
}

// pollLoads keeps the loads of all nodes current until ctx ends. It signals loaded
// when it has the first ones.
func (a *API) pollLoads(ctx context.Context, loaded chan<- struct{}) {
	a.refreshLoads(ctx)
	pace.Signal(loaded)
	for pace.Pause(ctx, time.Second) == nil {
		a.refreshLoads(ctx)
	}
}

func (a *API) refreshLoads(ctx context.Context) {
	s, err := a.Swarm.Replica()
	if err != nil {
		return
	}
	self := a.Swarm.Info(ctx).NodeID
	ready := listOf(s.Nodes.All(), func(n *object.Node) bool { return n.Status.State == swarm.NodeStateReady }, (*object.Node).Key)
	a.loads.Refresh(ctx, ready, func(ctx context.Context, node string) (overview.Load, error) {
		if node == self {
			return a.meter.Read(ctx)
		}
		return getFromNode[overview.Load](ctx, a, node, loadPath, maxLoad)
	})
}
