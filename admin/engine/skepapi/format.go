package skepapi

import (
	"cmp"
	"net/http"

	"skep/admin"
	"skep/admin/engine/httpapi"
	"skep/store"
	"skep/store/object"
)

func (a *API) formatRoutes() []admin.Route {
	return []admin.Route{
		a.Router.Read("GET /skep/format", a.showFormat),
		a.Router.Write(admin.Admin, "POST /skep/format/raise", a.raiseFormat),
		a.Router.Write(admin.Admin, "POST /skep/wireguard", a.setWireGuard),
	}
}

// showFormat replies with the format levels of the swarm and its nodes.
func (a *API) showFormat(w http.ResponseWriter, r *http.Request) error {
	s, err := a.State.Read(r.Context())
	if err != nil {
		return err
	}
	status := object.FormatStatus{Level: s.Cluster().Level(), Highest: object.CurrentFormat, NeverOlder: a.NeverOlder}
	for n := range s.Nodes.All() {
		d := &n.Description
		status.NeverOlder = status.NeverOlder && object.FormatOf(d) >= object.CurrentFormat
		status.Nodes = append(status.Nodes, object.NodeFormat{
			ID: n.ID, Name: cmp.Or(d.Hostname, n.ID), Version: d.Engine.EngineVersion, Role: n.Spec.Role, Level: object.FormatOf(d),
		})
	}
	return httpapi.WriteJSON(w, http.StatusOK, status)
}

// raiseFormat gives the swarm the format level of this manager.
func (a *API) raiseFormat(_ http.ResponseWriter, r *http.Request) error {
	return a.State.Change(r.Context(), func(_ *store.Snapshot, tx *store.Tx) error { return tx.Require(object.CurrentFormat) })
}
