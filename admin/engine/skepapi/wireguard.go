package skepapi

import (
	"cmp"
	"net/http"
	"slices"

	"skep/admin/api"
	"skep/admin/engine/httpapi"
	"skep/store"
	"skep/store/tunnel"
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

// exposedNodes returns the names of the nodes that receive the traffic of containers unencrypted at a public address.
// "skep status" warns of them. There are none with WireGuard, or in a swarm of one node.
func exposedNodes(s *store.Snapshot) (names []string) {
	if s.WireGuard() || s.Nodes.Len() < 2 {
		return nil
	}
	for n := range s.Nodes.All() {
		if tunnel.IsPublic(n.DataAddr()) {
			names = append(names, cmp.Or(n.Description.Hostname, n.ID))
		}
	}
	slices.Sort(names)
	return names
}
