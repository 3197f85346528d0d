package networkapi

import (
	"context"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/network"

	"skep/admin/engine/hostaccess"
	"skep/admin/rights"
	"skep/store"
	"skep/store/errkind"
	"skep/store/object"
)

// LocalNetworks makes and removes the networks that exist only on this node.
type LocalNetworks interface {
	CreateNetwork(ctx context.Context, req network.CreateRequest) (id string, err error)
	// RemoveNetwork returns an error of the kind permission denied if the network is in use.
	RemoveNetwork(ctx context.Context, id string) error
}

// createLocalNetwork makes a network of this node. That needs no quorum, so the names of
// the swarm's networks are those of this manager's own copy.
func (a *API) createLocalNetwork(ctx context.Context, req network.CreateRequest) (string, error) {
	if err := object.CheckLimits(req, nil); err != nil {
		return "", err
	}
	if err := hostaccess.Allow(ctx, rights.Network, req, a.Guard.NodeObjects(ctx)); err != nil {
		return "", err
	}
	if a.isSwarmNetwork(req.Name) {
		return "", errkind.Errorf(errdefs.ErrAlreadyExists, "network with name %s already exists", req.Name)
	}
	return a.LocalNetworks.CreateNetwork(ctx, req)
}

// isSwarmNetwork reports whether this node knows a network of the swarm by a name.
func (a *API) isSwarmNetwork(name string) bool {
	s, err := a.Swarm.Replica()
	if err != nil {
		return a.Overlays != nil && slices.ContainsFunc(a.Overlays.Overlays(), func(n network.Inspect) bool { return n.Name == name })
	}
	for n := range s.Networks.All() {
		if n.Spec.Name == name && !n.PendingDelete {
			return true
		}
	}
	return false
}

// findLocalFirst is findNetwork for changes. A network of this node with exactly this name or
// ID is found without the managers.
func (a *API) findLocalFirst(ctx context.Context, ref string) (someNetwork, *store.Snapshot, error) {
	own, err := a.Networks.List(ctx)
	if err != nil {
		return someNetwork{}, nil, err
	}
	i := slices.IndexFunc(own, func(n network.Inspect) bool { return n.ID == ref })
	if s, err := a.Swarm.Replica(); i < 0 && (err != nil || s.Get(object.KindNetwork, ref) == nil) { // an ID goes before a name
		i = slices.IndexFunc(own, func(n network.Inspect) bool { return n.Name == ref })
	}
	if i >= 0 {
		return someNetwork{Inspect: own[i]}, nil, nil
	}
	return a.findNetwork(ctx, ref, "")
}

// pruneLocalNetworks removes the matching networks of this node that no running container is
// on, and returns their names. Configuration networks stay.
func (a *API) pruneLocalNetworks(ctx context.Context, match func(labels map[string]string, created time.Time) bool) (names []string, err error) {
	own, err := a.Networks.List(ctx)
	if err != nil {
		return nil, err
	}
	for _, n := range own {
		if object.Predefined(n.Name) || n.ConfigOnly || !match(n.Labels, n.Created) {
			continue
		}
		switch err = a.LocalNetworks.RemoveNetwork(ctx, n.ID); {
		case err == nil:
			names = append(names, n.Name)
		case !errdefs.IsPermissionDenied(err) && !errdefs.IsNotFound(err):
			return nil, err
		}
	}
	return names, nil
}
