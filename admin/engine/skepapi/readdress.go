package skepapi

import (
	"net/http"

	"github.com/containerd/errdefs"

	"skep/store/errkind"
)

// readdress gives this node another address to advertise, or those of its managers.
func (a *API) readdress(w http.ResponseWriter, r *http.Request) error {
	if a.Readdress == nil {
		return errkind.Errorf(errdefs.ErrUnavailable, "This node is not part of a swarm")
	}
	q := r.URL.Query()
	if err := a.Readdress(r.Context(), q.Get("advertise"), q["manager"]); err != nil {
		return err
	}
	w.WriteHeader(http.StatusOK)
	return nil
}
