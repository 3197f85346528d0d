package skepapi

import (
	"context"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin"
	"skep/admin/engine/remote"
	"skep/admin/engine/swarmstate"
	"skep/admin/overview"
	"skep/store/object"
	"skep/store/pace"
)

const (
	loadPath = "/skep/load"
	// maxLoad limits a node's reply, in bytes.
	maxLoad = 4 << 10
)

// loadRoute replies with the CPU, memory and disk space that this machine has in use.
func (a *MonitorAPI) loadRoute() admin.Route {
	return a.Router.Read("GET "+loadPath, replyWith(a.readLoad))
}

func (a *MonitorAPI) readLoad(ctx context.Context) (overview.Load, error) {
	load, err := a.meter.Read(ctx)
	if err != nil || a.Disks == nil {
		return load, err
	}
	var fullest float64
	for _, d := range a.Disks() {
		used := d.Size - min(d.Free, d.Size)
		if share := float64(used) / float64(max(d.Size, 1)); share > fullest {
			fullest = share
			load.Disk = overview.DiskLoad{Path: d.Path, UsedBytes: used, TotalBytes: d.Size}
		}
	}
	return load, nil
}

// pollLoads keeps the loads of all nodes current until ctx ends. It signals loaded
// when it has the first ones.
func (a *MonitorAPI) pollLoads(ctx context.Context, loaded chan<- struct{}) {
	a.refreshLoads(ctx)
	pace.Signal(loaded)
	for pace.Pause(ctx, time.Second) == nil {
		a.refreshLoads(ctx)
	}
}

func (a *MonitorAPI) refreshLoads(ctx context.Context) {
	s, err := a.Swarm.Replica()
	if err != nil {
		return
	}
	self := a.Swarm.Info(ctx).NodeID
	ready := swarmstate.ListOf(s.Nodes.All(), func(n *object.Node) bool { return n.Status.State == swarm.NodeStateReady }, (*object.Node).Key)
	a.loads.Refresh(ctx, ready, func(ctx context.Context, node string) (overview.Load, error) {
		if node == self {
			return a.readLoad(ctx)
		}
		return remote.Get[overview.Load](ctx, a.Nodes, node, loadPath, maxLoad)
	})
}
