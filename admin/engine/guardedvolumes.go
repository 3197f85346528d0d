package engine

// A volume with mount options is guarded: only an admin may mount it. Managers have no list of the
// volumes of nodes, so they ask before they accept an operator's service that names one.

import (
	"cmp"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/api/types/volume"
	"golang.org/x/sync/errgroup"

	"skep/admin"
	"skep/store"
	"skep/store/errkind"
	"skep/store/object"
)

const (
	guardedPath = "/skep/guarded-volumes"
	// guardedTimeout limits how long one node takes to name its guarded volumes.
	guardedTimeout = 5 * time.Second
	// guardedParallel is how many nodes are asked at a time.
	guardedParallel = 64
	// maxVolumeList limits a node's reply, in bytes.
	maxVolumeList = 32 << 20
)

func (a *API) guardedRoute() admin.Route {
	return a.read("GET "+guardedPath, func(w http.ResponseWriter, r *http.Request) error {
		names, err := a.guardedVolumes(r.Context())
		if err != nil {
			return err
		}
		return writeJSON(w, http.StatusOK, listed(names))
	})
}

func (a *API) guardedVolumes(ctx context.Context) ([]string, error) {
	list, err := a.Volumes.List(ctx, false)
	return withOptions(list), err
}

func withOptions(list []volume.Volume) (names []string) {
	for _, v := range list {
		if len(v.Options) > 0 {
			names = append(names, v.Name)
		}
	}
	return names
}

// guardedInSwarm returns the guarded volumes of this node and of all that are ready. It fails if
// one of them does not answer.
func (a *API) guardedInSwarm(ctx context.Context, s *store.Snapshot) ([]string, error) {
	nodes, self := slices.Collect(s.Nodes.All()), a.Swarm.Info(ctx).NodeID
	names := make([][]string, len(nodes))
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(guardedParallel)
	for i, n := range nodes {
		g.Go(func() (err error) {
			switch {
			case n.ID == self:
				names[i], err = a.guardedVolumes(ctx)
			case n.Status.State == swarm.NodeStateReady && a.Connect != nil:
				names[i], err = a.guardedOn(ctx, n)
			}
			return err
		})
	}
	err := g.Wait()
	return slices.Concat(names...), err
}

func (a *API) guardedOn(ctx context.Context, n *object.Node) (names []string, err error) {
	ctx, cancel := context.WithTimeoutCause(ctx, guardedTimeout, errNoAnswer)
	defer cancel()
	if object.FormatOf(&n.Description) > object.BaseFormat {
		names, err = getFromNode[[]string](ctx, a, n.ID, guardedPath, maxVolumeList)
	} else {
		names, err = a.guardedByPool(ctx, n)
	}
	if err != nil {
		return nil, unknownVolumes(n, err)
	}
	return names, nil
}

// guardedByPool asks a node of a version without guardedPath. One that is not in the pool has no
// way to tell.
func (a *API) guardedByPool(ctx context.Context, n *object.Node) ([]string, error) {
	r, err := http.NewRequestWithContext(WithMinor(ctx, peerVersion), http.MethodGet, "/volumes", http.NoBody)
	if err != nil {
		return nil, err
	}
	body, err := a.Send(r, n)
	switch {
	case errdefs.IsNotFound(err), err != nil && strings.Contains(err.Error(), "pool.exclude"):
		return nil, nil
	case err != nil:
		return nil, err
	}
	defer body.Close()
	var list volume.ListResponse
	err = json.NewDecoder(io.LimitReader(body, maxVolumeList)).Decode(&list)
	return withOptions(list.Volumes), err
}

func unknownVolumes(n *object.Node, err error) error {
	return errkind.Errorf(errdefs.ErrUnavailable, "cannot tell whether a volume of the service has mount options on node %s: %v. Try again, or ask an admin",
		cmp.Or(n.Description.Hostname, n.ID), err)
}
