// Package imageapi is the API of one Docker host's images: it lists, pulls, pushes, builds, saves
// and removes them.
package imageapi

import (
	"slices"

	"skep/admin"
	"skep/admin/engine/hostaccess"
	"skep/admin/engine/httpapi"
)

// API serves the routes of images and builds.
type API struct {
	Router  *httpapi.Router
	Images  Images
	Builder Builder
	Guard   *hostaccess.Guard
}

// Routes returns the routes for clients.
func (a *API) Routes() []admin.Route {
	return slices.Concat(a.imageRoutes(), a.buildRoutes())
}
