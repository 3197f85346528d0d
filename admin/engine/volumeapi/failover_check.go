package volumeapi

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"path"
	"slices"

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
	// A job, or a service that is stopped or runs once, does not have to start on the standby.
	if volumes.RunsOnce(&svc.Spec) || object.ScaledToZero(&svc.Spec) {
		return nil
	}
	if why := cmp.Or(localDataObstacle(s, svc), ed.pathObstacle(ctx, s, svc)); why != "" {
		return conflict("volume %s cannot fail over: service %s %s", v.Name, svc.Spec.Name, why)
	}
	return nil
}

// localDataObstacle describes data that a service keeps on its node, with the remedy, or returns "".
func localDataObstacle(s *store.Snapshot, svc *object.Service) string {
	data := homes.LocalData(s, svc)
	switch {
	case len(data) == 0:
		return ""
	case path.IsAbs(data[0]) && svc.Spec.Labels[volumes.StackLabel] != "":
		return fmt.Sprintf("bind-mounts %s without ':ro', and that would stay on the lost node. Add 'x-skep: {%s: {as: files}}' to the Compose file "+
			"if the service only reads it, or 'x-skep: {%[2]s: {as: volume}}' if it writes there. Then deploy again", data[0], composeKey(s, svc, data[0]))
	case path.IsAbs(data[0]):
		return fmt.Sprintf("bind-mounts %s writable, and that would stay on the lost node. Keep its data in a volume with the driver %s. "+
			"If the service only reads it, mount it read-only and copy it to another node", data[0], object.VolumeDriver)
	}
	return fmt.Sprintf("also writes to volume %s, which would stay on the lost node. Convert it with 'skep volume adopt %[1]s --node NODE', "+
		"or list it in the service's label %s if the service can start without it", data[0], labelspec.Anywhere)
}

// composeKey returns the key under x-skep for the source of a bind mount. Before a stack's first deploy, only the
// absolute path is known, which is a valid key, too.
func composeKey(s *store.Snapshot, svc *object.Service, source string) string {
	return cmp.Or(bindpaths.Key(s, svc, source), source)
}

// pathObstacle describes a bind mount of a service that only one node can provide, with the remedy. It returns "" if
// there is none, or if a node does not respond.
func (ed *Editor) pathObstacle(ctx context.Context, s *store.Snapshot, svc *object.Service) (excluded string) {
	missing := ed.MissingPaths(ctx, s, svc)
	if len(missing) < s.Nodes.Len() {
		return "" // the silent node may have them all
	}
	for _, m := range object.MountsOf(&svc.Spec.TaskTemplate) {
		holders := slices.DeleteFunc(slices.Collect(maps.Keys(missing)), func(id string) bool { return slices.Contains(missing[id], m.Source) })
		allowed := slices.DeleteFunc(slices.Clone(holders), func(id string) bool { return bindpaths.ExcludedByDeploy(svc, id) })
		switch {
		case len(holders) == 1 && svc.Spec.Labels[volumes.StackLabel] != "":
			return fmt.Sprintf("bind-mounts %s, which only %s has. Copy it to the same path on another node, or upload it with the stack by adding "+
				"'x-skep: {%s: {as: files}}' to the Compose file. Then deploy again", m.Source, volumes.NodeName(s, holders[0]), composeKey(s, svc, m.Source))
		case len(holders) == 1:
			return fmt.Sprintf("bind-mounts %s, which only %s has. Copy it to the same path on another node, or make it a config or a secret",
				m.Source, volumes.NodeName(s, holders[0]))
		case len(allowed) == 1: // a deploy helps only if no later mount has one of the obstacles above
			excluded = fmt.Sprintf("is limited to %s, because the other nodes did not have its bind mounts at the last deploy. Deploy the stack again",
				volumes.NodeName(s, allowed[0]))
		}
	}
	return excluded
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
	up := slices.DeleteFunc(slices.Collect(s.Nodes.All()), func(n *object.Node) bool { return !volumes.Up(s, n.ID) })
	answers := remote.Each(up, func(n *object.Node) (api.HostPaths, error) {
		if n.ID == self {
			return existingPaths(dockerpath.Node{}, asked), nil
		}
		return remote.Post[api.HostPaths](ctx, ed.Nodes, n.ID, api.HostPathsPath, api.HostPathsRequest{Paths: asked})
	})
	missing := map[string][]string{}
	for _, answer := range answers {
		if answer.Err == nil {
			missing[answer.Node.ID] = slices.DeleteFunc(slices.Clone(asked), func(source string) bool { return slices.Contains(answer.Value.Existing, source) })
		}
	}
	return missing
}

// startObstacles returns the notes for a promotion whose tasks may not start on their new node. The user is about to
// give up writes, and should know if that does not bring the service back.
func (ed *Editor) startObstacles(ctx context.Context, s *store.Snapshot, v *object.Volume, node string) (notes []string) {
	if v.Home == "" || v.Home == node {
		return nil
	}
	var services []*object.Service
	usage := volumes.NewUsage(s)
	for _, m := range usage.Group(v) {
		for _, user := range usage.Users(m) {
			services = append(services, user.Service)
		}
	}
	for _, source := range ed.MissingPaths(ctx, s, services...)[node] {
		notes = append(notes, fmt.Sprintf("The tasks cannot start on %s until it has %s, which they bind-mount.", volumes.NodeName(s, node), source))
	}
	if v.NoFailover != "" && !volumes.Up(s, v.Home) { // only the leader knows about images
		notes = append(notes, "It has not failed over automatically: "+v.NoFailover+".")
	}
	return notes
}
