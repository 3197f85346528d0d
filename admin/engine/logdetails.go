package engine

import (
	"context"
	"maps"
	"net/url"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/container"

	"skep/exec/logconfig"
	"skep/store/object"
)

// logDetails returns the details of a container's log lines, as chosen by its log
// options: labels, environment variables, and a tag. host is its node's name.
func logDetails(c *container.InspectResponse, host string) string {
	if c.Config == nil || c.HostConfig == nil {
		return ""
	}
	all := logconfig.Attributes(c)
	if tag := logconfig.Tag(c, host); tag != "" {
		all["tag"] = tag
	}
	var pairs []string
	for _, key := range slices.Sorted(maps.Keys(all)) {
		pairs = append(pairs, url.QueryEscape(key)+"="+url.QueryEscape(all[key]))
	}
	return strings.Join(pairs, ",")
}

// taskLogDetails is logDetails for a task's container on any node. It is empty if the
// container cannot be reached; reading its log then reports why.
func (a *API) taskLogDetails(ctx context.Context, t *object.Task) string {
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
	return logDetails(&c, node.Description.Hostname)
}

// inspectOn describes the container of a task on a node.
func (a *API) inspectOn(ctx context.Context, node, id string) (container.InspectResponse, error) {
	if a.Connect == nil || node == a.Swarm.Info(ctx).NodeID {
		return a.Containers.Inspect(ctx, id, false)
	}
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	return getFromNode[container.InspectResponse](ctx, a, node, "/containers/"+id+"/json", maxBody)
}
