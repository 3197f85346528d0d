// Package swarmadmin serves /skep/swarm, the small admin API for curl and scripts: a node's state, unlocking, join
// tokens, and the rotation of tokens, the unlock key and the CA. docs/curl.md shows it in use.
//
// Each task takes one request, without a spec or a version. The handlers only parse and respond: package swarmapi makes
// the changes, as it does for Docker's routes, and [admin.Mux] checks roles, audits, and refuses cross-site requests.
package swarmadmin

import (
	"net/http"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin"
	"skep/admin/api"
	"skep/admin/engine/httpapi"
	"skep/admin/engine/swarmapi"
)

// Routes returns the routes of a node that is not locked. Those that reveal a secret are write routes, so that they are audited.
func Routes(rt *httpapi.Router, cluster *swarmapi.ClusterAPI) []admin.Route {
	h := handlers{cluster}
	return []admin.Route{
		rt.Read("GET /skep/swarm", h.state),
		rt.Write(admin.Admin, "POST /skep/swarm/unlock", unlock(h.checkKey)),
		rt.Write(admin.Admin, "POST /skep/swarm/autolock", h.autolock),
		rt.Write(admin.Admin, "GET /skep/swarm/tokens/worker", h.token(swarm.NodeRoleWorker)),
		rt.Write(admin.Admin, "GET /skep/swarm/tokens/manager", h.token(swarm.NodeRoleManager)),
		rt.Write(admin.Admin, "GET /skep/swarm/unlock-key", h.unlockKey),
		rt.Write(admin.Admin, "GET /skep/swarm/unlock-key/local", h.localKey),
		rt.Write(admin.Admin, "POST /skep/swarm/rotate/worker-token", withoutInput(h.rotateToken(swarm.NodeRoleWorker))),
		rt.Write(admin.Admin, "POST /skep/swarm/rotate/manager-token", withoutInput(h.rotateToken(swarm.NodeRoleManager))),
		rt.Write(admin.Admin, "POST /skep/swarm/rotate/unlock-key", h.rotateUnlockKey),
		rt.Write(admin.Admin, "POST /skep/swarm/rotate/ca", withoutInput(h.rotateCA)),
	}
}

// LockedRoutes returns the routes of a locked node. It knows only its own state, because the rest is encrypted.
func LockedRoutes(rt *httpapi.Router, state func() swarm.LocalNodeState, try TryKey) []admin.Route {
	return []admin.Route{
		rt.Read("GET /skep/swarm", func(w http.ResponseWriter, _ *http.Request) error {
			return httpapi.WriteJSON(w, http.StatusOK, api.SwarmState{State: state()})
		}),
		rt.Write(admin.Admin, "POST /skep/swarm/unlock", unlock(try)),
	}
}

type handlers struct {
	cluster *swarmapi.ClusterAPI
}
