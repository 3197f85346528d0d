// Package stackapi serves the releases and files of stacks, and has the leader's loop that carries releases out. A
// release is one deploy or rollback of a stack, stored in the swarm so that it does not depend on its client.
//
// A request only plans a release, checks it with the caller's rights, and stores it. The leader then
// makes the release's requests to its own API, in the name and with the role of its author. Package
// release has all decisions.
package stackapi

import (
	"context"
	"net/http"
	"sync"

	"skep/admin"
	"skep/admin/api"
	"skep/admin/engine/httpapi"
	"skep/admin/engine/swarmapi"
	"skep/admin/engine/swarmstate"
)

// API serves the routes of stacks.
type API struct {
	Router   *httpapi.Router
	State    *swarmstate.State
	Services *swarmapi.API
	// Self serves the node's whole API, to which the steps of releases are sent. If it is nil, releases are left to
	// the client.
	Self http.Handler

	// storing is held from the upload of a deploy's secrets until its release is stored, so that two deploys through
	// this manager do not keep replacing each other's data.
	storing sync.Mutex
}

// Routes returns the routes for clients.
func (a *API) Routes() []admin.Route {
	return []admin.Route{
		a.Router.Read("GET /skep/stacks/{name}/file", a.showFile),
		a.Router.Write(admin.Operator, "POST /skep/stacks/{name}/file", a.keepFile),
		a.Router.Read("GET /skep/stacks/{name}/decisions", a.showDecisions),
		a.Router.Read("GET /skep/stacks/{name}/releases", a.showHistory),
		a.Router.Write(admin.Operator, "POST /skep/stacks/{name}/releases", replying(a.submit)),
		a.Router.Write(admin.Operator, "POST /skep/stacks/{name}/compare", a.compare),
		a.Router.Write(admin.Operator, "POST /skep/stacks/{name}/deploy", replying(a.deployFile)),
		a.Router.Write(admin.Operator, "POST /skep/stacks/{name}/rollback", replying(a.rollBack)),
	}
}

// replying turns f into a handler: it decodes the request, names the stack in the audit record, and encodes the
// reply.
func replying[Request any](f func(ctx context.Context, stack string, req Request) (api.ReleaseReply, error)) httpapi.Handler {
	return func(w http.ResponseWriter, r *http.Request) error {
		req, err := httpapi.Decode[Request](r)
		if err != nil {
			return err
		}
		admin.NameObject(r.Context(), r.PathValue("name"))
		reply, err := f(r.Context(), r.PathValue("name"), req)
		if err != nil {
			return err
		}
		return httpapi.WriteJSON(w, http.StatusOK, reply)
	}
}
