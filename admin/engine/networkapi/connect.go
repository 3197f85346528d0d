package networkapi

import (
	"cmp"
	"context"
	"net/http"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/network"

	"skep/admin/engine/hostaccess"
	"skep/admin/engine/httpapi"
	"skep/admin/rights"
	"skep/store/errkind"
)

func (a *API) networkConnect(w http.ResponseWriter, r *http.Request) error {
	req, err := httpapi.Decode[network.ConnectRequest](r)
	if err != nil {
		return err
	}
	names, err := a.attachable(r.Context(), r.PathValue("id"))
	if err != nil {
		return err
	}
	if err = hostaccess.Allow(r.Context(), rights.Join, names, a.Guard.NodeObjects(r.Context())); err != nil {
		return err
	}
	if err = a.Containers.ConnectNetwork(r.Context(), req.Container, names[0], req.EndpointConfig); err != nil {
		return err
	}
	w.WriteHeader(http.StatusOK)
	return nil
}

func (a *API) networkDisconnect(w http.ResponseWriter, r *http.Request) error {
	req, err := httpapi.Decode[network.DisconnectRequest](r)
	if err != nil {
		return err
	}
	names, err := a.attachable(r.Context(), r.PathValue("id"))
	if errdefs.IsNotFound(err) {
		names = []string{r.PathValue("id")} // a stopped container may be on a network that was removed
	}
	for _, name := range names {
		// The container may have been created by any of the names.
		disconnectErr := a.Containers.DisconnectNetwork(r.Context(), req.Container, name)
		if !errdefs.IsNotFound(disconnectErr) {
			err = disconnectErr
			break
		}
		err = cmp.Or(err, disconnectErr)
	}
	if err != nil {
		return err
	}
	w.WriteHeader(http.StatusOK)
	return nil
}

// attachable returns the names by which a standalone container may be on a
// network. A worker does not have the list of the swarm's networks: there the
// name is checked when the container starts.
func (a *API) attachable(ctx context.Context, ref string) ([]string, error) {
	n, s, err := a.findLocalFirst(ctx, ref)
	switch {
	case errdefs.IsNotFound(err) && s == nil && a.Swarm.Info(ctx).NodeID != "":
		return []string{ref}, nil
	case err != nil:
		return nil, err
	case n.swarm != nil && !n.Attachable:
		return nil, errkind.Errorf(errdefs.ErrPermissionDenied, "network %s not manually attachable", n.Name)
	}
	if other, _, err := a.findLocalFirst(ctx, n.Name); err == nil && other.ID != n.ID {
		return []string{n.ID}, nil // its name is another network's ID, or the name of one of this node
	}
	if n.swarm == nil && !n.onWorker {
		return []string{n.Name}, nil
	}
	return []string{n.Name, n.ID}, nil
}
