package engine

import (
	"net/http"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"

	"skep/store/errkind"
)

func (a *API) containerUpdate(w http.ResponseWriter, r *http.Request) error {
	ctx, ref := r.Context(), r.PathValue("id")
	u, err := decode[container.UpdateConfig](r)
	if err != nil {
		return err
	}
	if err = a.allowUpdate(ctx, ref, &u); err != nil {
		return err
	}
	if minorOf(r) < 40 {
		u.PidsLimit = nil // these clients always send one
	}
	if !u.RestartPolicy.IsNone() && a.checkTaskContainer(ctx, ref) == nil {
		return errkind.Errorf(errdefs.ErrConflict, "container %s is a service's: use docker service update --restart-condition", ref)
	}
	warnings, err := a.Containers.Update(ctx, ref, u)
	if err != nil {
		return err
	}
	return writeJSON(w, http.StatusOK, container.UpdateResponse{Warnings: listed(warnings)})
}
