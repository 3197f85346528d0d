package skepapi

import (
	"net/http"

	"skep/admin/api"
	"skep/admin/engine/httpapi"
	"skep/store"
)

// setWireGuard turns WireGuard between the nodes on or off.
func (a *API) setWireGuard(_ http.ResponseWriter, r *http.Request) error {
	req, err := httpapi.Decode[api.WireGuardRequest](r)
	if err != nil {
		return err
	}
	if req.Enabled == nil { // an empty request must not end the encryption
		return httpapi.Invalid(`the request needs "Enabled", which is true or false`)
	}
	return a.State.Change(r.Context(), func(_ *store.Snapshot, tx *store.Tx) error { return tx.SetWireGuard(*req.Enabled) })
}
