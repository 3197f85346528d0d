package hostaccess

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/api/types/volume"
	"golang.org/x/sync/errgroup"

	"skep/admin"
	"skep/admin/engine/httpapi"
	"skep/admin/engine/remote"
	"skep/store"
	"skep/store/errkind"
	"skep/store/object"
)

// A local volume with options can be a mount of any path or device of the host, and a service that names
// it gets that mount. Such a volume is called guarded. Only its node knows of it, so a manager asks the nodes
// before it accepts an operator's service.

const (
	guardedPath = "/skep/guarded-volumes"
	// guardedTimeout limits how long one node takes to name its guarded volumes.
	guardedTimeout = 5 * time.Second
	// guardedParallel is how many nodes are asked at a time.
	guardedParallel = 64
	// maxVolumeList limits a node's reply, in bytes.
	maxVolumeList = 32 << 20
)

// PeerRoute returns the route by which managers ask this node for its guarded volumes.
func (gd *Guard) PeerRoute() admin.Route {
	return gd.Router.Read("GET "+guardedPath, func(w http.ResponseWriter, r *http.Request) error {
		names, err := gd.guardedVolumes(r.Context())
		if err != nil {
			return err
		}
		return httpapi.WriteJSON(w, http.StatusOK, httpapi.Listed(names))
	})
}

func (gd *Guard) guardedVolumes(ctx context.Context) ([]string, error) {
	list, err := gd.Volumes.List(ctx, false)
	return withOptions(list), err
}

func withOptions(list []volume.Volume) (names []string) {
	for _, v := range list {
		if len(v.Options) > 0 && v.Driver != object.VolumeDriver {
			names = append(names, v.Name)
		}
	}
	return names
}

// guardedInSwarm returns the guarded volumes of this node and of all that are ready. It fails if
// one of them does not answer.
func (gd *Guard) guardedInSwarm(ctx context.Context, s *store.Snapshot) ([]string, error) {
	nodes := slices.Collect(s.Nodes.All())
	self := gd.Swarm.Info(ctx).NodeID
	names := make([][]string, len(nodes))
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(guardedParallel)
	for i, n := range nodes {
		g.Go(func() (err error) {
			switch {
			case n.ID == self:
				names[i], err = gd.guardedVolumes(ctx)
			case n.Status.State == swarm.NodeStateReady && gd.Nodes.CanConnect():
				names[i], err = gd.guardedOn(ctx, n)
			}
			return err
		})
	}
	err := g.Wait()
	return slices.Concat(names...), err
}

func (gd *Guard) guardedOn(ctx context.Context, n *object.Node) (names []string, err error) {
	ctx, cancel := context.WithTimeoutCause(ctx, guardedTimeout, remote.ErrNoAnswer)
	defer cancel()
	names, err = remote.Get[[]string](ctx, gd.Nodes, n.ID, guardedPath, maxVolumeList)
	if err != nil {
		return nil, unknownVolumes(n, err)
	}
	return names, nil
}

func unknownVolumes(n *object.Node, err error) error {
	return errkind.Errorf(errdefs.ErrUnavailable, "cannot tell whether a volume of the service has mount options on node %s: %v. Try again, or ask an admin",
		cmp.Or(n.Description.Hostname, n.ID), err)
}
