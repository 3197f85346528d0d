package networkapi

import (
	"context"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin/engine/httpapi"
	"skep/store/errkind"
	"skep/store/object"
)

// ResolveTargets replaces the targets by IDs. Networks that every node has by
// itself are replaced by their names, as their IDs differ between nodes.
func (a *API) ResolveTargets(ctx context.Context, targets []swarm.NetworkAttachmentConfig) error {
	if len(targets) == 0 {
		return nil
	}
	all, _, err := a.networks(ctx)
	if err != nil {
		return err
	}
	for i := range targets {
		n, err := pickNetwork(all, targets[i].Target, "")
		switch {
		case errdefs.IsNotFound(err):
			return httpapi.Invalid("%v", err)
		case err != nil:
			return err
		case n.swarm == nil && !object.Predefined(n.Name):
			return errkind.Errorf(errdefs.ErrPermissionDenied,
				"The network %s cannot be used with services. Only networks scoped to the swarm can be used, such as those created with the overlay driver.", n.Name)
		case n.Ingress:
			return httpapi.Invalid("Service cannot be explicitly attached to the ingress network %q", n.Name)
		case n.swarm == nil:
			targets[i].Target = n.Name
		default:
			targets[i].Target = n.ID
		}
		for _, other := range targets[:i] {
			if other.Target == targets[i].Target {
				return httpapi.Invalid("network %s is given more than once", n.Name)
			}
		}
	}
	return nil
}
