package volumeapi

import (
	"context"
	"maps"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"skep/admin"
	"skep/admin/api"
	"skep/admin/engine/remote"
	"skep/exec/dockerpath"
	"skep/store"
	"skep/store/bindpaths"
	"skep/store/homes"
	"skep/store/labelspec"
	"skep/store/object"
	"skep/store/volumes"
)

// A user who turns failover on counts on it from then on. This file refuses the request if a task of the volume also
// mounts something that no other node has. A volume that has the option already is never refused, because its stack
// must stay deployable: the leader reports it instead.

// checkFailover refuses the record v if it turns failover on, and a mount of its service svc rules that out.
func (ed *Editor) checkFailover(ctx context.Context, s *store.Snapshot, v *object.Volume, svc *object.Service) error {
	stored := volumes.Named(s, v.Name)
	hadOption := stored != nil && volumes.OptionsOf(stored).Failover
	// On a single node the option only prepares for the nodes that will join.
	if hadOption || !volumes.OptionsOf(v).Failover || s.Nodes.Len() < 2 {
		return nil
	}
	if data := homes.LocalData(s, svc); len(data) > 0 {
		return conflict("volume %s cannot fail over: service %s also writes to %s, which would stay on the lost node. "+
			"Keep that data in a volume with the driver %s, or list it in the service's label %s if the service can start without it",
			v.Name, svc.Spec.Name, labelspec.DescribeData(data[0]), object.VolumeDriver, labelspec.Anywhere)
	}
	if source, node := ed.soleSource(ctx, s, svc); source != "" {
		return conflict("volume %s cannot fail over: service %s bind-mounts %s, which only %s has. "+
			"Copy it to the same path on another node, or upload it with the stack by adding 'x-skep: {./PATH: {as: files}}' to the Compose file. Then deploy again",
			v.Name, svc.Spec.Name, source, volumes.NodeName(s, node))
	}
	return nil
}

// soleSource returns the source of a service's bind mount that exactly one node has, and that node. It returns nothing
// unless all nodes respond.
func (ed *Editor) soleSource(ctx context.Context, s *store.Snapshot, svc *object.Service) (source, node string) {
	missing := ed.MissingPaths(ctx, s, svc)
	if len(missing) < s.Nodes.Len() {
		return "", "" // the silent node may have them all
	}
	for _, m := range object.MountsOf(&svc.Spec.TaskTemplate) {
		holders := slices.DeleteFunc(slices.Collect(maps.Keys(missing)), func(id string) bool { return slices.Contains(missing[id], m.Source) })
		if len(holders) == 1 {
			return m.Source, holders[0]
		}
	}
	return "", ""
}

// MissingPaths asks the nodes that are up for the sources of some services' bind mounts. It returns those that a node
// does not have, by its ID. A node that does not respond has no entry.
func (ed *Editor) MissingPaths(ctx context.Context, s *store.Snapshot, services ...*object.Service) map[string][]string {
	var asked []string
	for _, svc := range services {
		for _, m := range object.MountsOf(&svc.Spec.TaskTemplate) {
			if bindpaths.MayBeMissing(m) && !dockerpath.InData(m.Source) && !slices.Contains(asked, m.Source) {
				asked = append(asked, m.Source)
			}
		}
	}
	if len(asked) == 0 {
		return nil
	}
	// The route is for admins, but the paths are only those that the services mount.
	ctx = admin.WithPrincipal(ctx, admin.Principal{Name: "manager", Transport: "bind mounts", Role: admin.Admin})
	ctx, cancel := context.WithTimeout(ctx, localTimeout)
	defer cancel()
	self := ed.State.Swarm.Info(ctx).NodeID
	var mu sync.Mutex
	missing := map[string][]string{}
	var g errgroup.Group
	g.SetLimit(parallel)
	for n := range s.Nodes.All() {
		if !volumes.Up(s, n.ID) {
			continue
		}
		g.Go(func() (err error) {
			var has api.HostPaths
			if n.ID == self {
				has = existingPaths(dockerpath.Node{}, asked)
			} else if has, err = remote.Post[api.HostPaths](ctx, ed.Nodes, n.ID, api.HostPathsPath, api.HostPathsRequest{Paths: asked}); err != nil {
				return err
			}
			mu.Lock()
			defer mu.Unlock()
			missing[n.ID] = slices.DeleteFunc(slices.Clone(asked), func(path string) bool { return slices.Contains(has.Existing, path) })
			return nil
		})
	}
	_ = g.Wait() // the node that has failed has no entry
	return missing
}
