package api

import (
	"encoding/json"
	"net/http"

	"github.com/containerd/errdefs"

	"skep/admin"
	"skep/store/errkind"
)

// Route is a route about one node. Its parameter "node" makes a manager forward the request to
// that node. A locked node serves it, too.
type Route struct {
	// Pattern and Role are those of [admin.Route].
	Pattern string
	Role    admin.Role
	// Audited is set if the route changes something or shows a secret.
	Audited bool
	// Stream removes the limit on the request's body.
	Stream  bool
	DryRun  admin.DryRun
	Callers Callers
	// Handle serves the route. If it returns an error, the error becomes the reply.
	Handle func(http.ResponseWriter, *http.Request) error
}

// Callers says by which way a route can be reached.
type Callers int

const (
	// AnyCaller is the node's own clients, and those of a manager.
	AnyCaller Callers = iota
	// TrustedCallers is like AnyCaller, but a node with admin.local_exec_only refuses managers.
	TrustedCallers
	// ClientCallers is the node's own clients.
	ClientCallers
	// ManagerCallers is the managers of the node's swarm, on their own behalf.
	ManagerCallers
)

// Decode reads a request's JSON body. The mux limits its size.
func Decode[T any](r *http.Request) (v T, err error) {
	if err = json.NewDecoder(r.Body).Decode(&v); err != nil {
		return v, errkind.Errorf(errdefs.ErrInvalidArgument, "invalid JSON: %v", err)
	}
	return v, nil
}

// Reply replies with v as JSON.
func Reply(w http.ResponseWriter, v any) error {
	w.Header().Set("Content-Type", "application/json")
	return json.NewEncoder(w).Encode(v)
}
