package swarmapi

import (
	"context"

	"github.com/moby/moby/api/types/container"

	"skep/admin/engine/httpapi"
	"skep/admin/engine/remote"
	"skep/exec/logconfig"
	"skep/store/object"
)

// taskLogDetails is [httpapi.LogDetails] for a task's container on any node. It is empty if the
// container cannot be reached; reading its log then reports why.
func (a *LogAPI) taskLogDetails(ctx context.Context, t *object.Task) string {
	s, err := a.Swarm.Replica()
	if err != nil || t.Status.ContainerStatus == nil {
		return ""
	}
	node, known := s.Nodes.Get(t.NodeID)
	d := s.LogDriver(s.Revision(t.ServiceID, t.SpecVersion))
	if !known || d == nil || !logconfig.HasDetails(d.Options) {
		return ""
	}
	c, err := a.inspectOn(ctx, t.NodeID, t.Status.ContainerStatus.ContainerID)
	if err != nil {
		return ""
	}
	return httpapi.LogDetails(&c, node.Description.Hostname)
}

// inspectOn describes the container of a task on a node.
func (a *LogAPI) inspectOn(ctx context.Context, node, id string) (container.InspectResponse, error) {
	if !a.Nodes.CanConnect() || node == a.Swarm.Info(ctx).NodeID {
		return a.Containers.Inspect(ctx, id, false)
	}
	ctx, cancel := context.WithTimeout(ctx, remote.ConnectTimeout)
	defer cancel()
	return remote.Get[container.InspectResponse](ctx, a.Nodes, node, "/containers/"+id+"/json", httpapi.MaxJSON)
}
