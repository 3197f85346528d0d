package hostapi

import (
	"context"
	"net/http"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"

	"skep/admin/engine/hostaccess"
	"skep/admin/engine/httpapi"
	"skep/admin/rights"
	"skep/store/errkind"
)

func (a *ContainerAPI) containerUpdate(w http.ResponseWriter, r *http.Request) error {
	ctx, ref := r.Context(), r.PathValue("id")
	u, err := httpapi.Decode[container.UpdateConfig](r)
	if err != nil {
		return err
	}
	if err = a.allowUpdate(ctx, ref, &u); err != nil {
		return err
	}
	if httpapi.Minor(r) < 40 {
		u.PidsLimit = nil // these clients always send one
	}
	if !u.RestartPolicy.IsNone() && a.Locator.CheckTaskContainer(ctx, ref) == nil {
		return errkind.Errorf(errdefs.ErrConflict, "container %s belongs to a service: change its restart policy with 'docker service update --restart-condition'", ref)
	}
	warnings, err := a.Containers.Update(ctx, ref, u)
	if err != nil {
		return err
	}
	return httpapi.WriteJSON(w, http.StatusOK, container.UpdateResponse{Warnings: httpapi.Listed(warnings)})
}

// allowUpdate accepts what the container has already, because clients send back what they have
// read. The runtime refuses to change these settings.
func (a *ContainerAPI) allowUpdate(ctx context.Context, ref string, u *container.UpdateConfig) error {
	allowErr := hostaccess.AllowHost(ctx, rights.Resources(&u.Resources))
	if allowErr == nil {
		return nil
	}
	c, err := a.Containers.Inspect(ctx, ref, false)
	if err != nil || c.HostConfig != nil && rights.Resources(&c.HostConfig.Resources) != "" {
		return err
	}
	return allowErr
}
