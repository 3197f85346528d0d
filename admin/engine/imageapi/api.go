// Package imageapi is the API of one Docker host's images: it lists, pulls, pushes, builds, saves
// and removes them.
package imageapi

import (
	"slices"

	"skep/admin"
	"skep/admin/engine/hostaccess"
	"skep/admin/engine/httpapi"
	"skep/exec/buildspec"
)

// API serves the routes of images and builds.
type API struct {
	Router  *httpapi.Router
	Images  Images
	Builder Builder
	Guard   *hostaccess.Guard
	// SessionClient returns the client of the caller's session with an ID, which has secrets and logins.
	SessionClient func(id string) buildspec.Client
}

// Routes returns the routes for clients.
func (a *API) Routes() []admin.Route {
	return slices.Concat(a.imageRoutes(), a.buildRoutes())
}
