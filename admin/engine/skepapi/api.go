package skepapi

import (
	"context"
	"slices"

	"skep/admin"
	"skep/admin/engine/httpapi"
	"skep/admin/engine/remote"
	"skep/admin/engine/swarmstate"
)

// API serves backups, the format level, the node's address and its trust in images.
type API struct {
	Router  *httpapi.Router
	State   *swarmstate.State
	Nodes   *remote.Client
	Backups Backups
	Targets Targets
	// Readdress changes the address that the node advertises, and tells it those of managers. It may be nil.
	Readdress func(ctx context.Context, advertise string, managers []string) error
	// Trust decides whether this node runs an image. Nil means that it runs all.
	Trust TrustCheck
	// NeverOlder is set if this node has begun with its present format level.
	NeverOlder bool
}

// Routes returns the routes for clients.
func (a *API) Routes() []admin.Route {
	readdress := a.Router.Write(admin.Admin, "POST /skep/readdress", a.readdress)
	return slices.Concat(a.backupRoutes(), a.targetRoutes(), a.formatRoutes(), a.trustRoutes(), []admin.Route{readdress})
}

// PeerRoutes returns the routes for managers.
func (a *API) PeerRoutes() []admin.Route {
	return []admin.Route{a.Router.Read(trustPattern, a.imageTrust)}
}
