package engine

import (
	"net/http"

	"skep/admin"
)

func (a *API) distributionRoutes() []admin.Route {
	return []admin.Route{a.read("GET /distribution/{name...}", a.distribution)}
}

// distribution replies with an image's digest and platforms, which clients use to
// pin the images of services.
func (a *API) distribution(w http.ResponseWriter, r *http.Request) error {
	name, verb := nameAndVerb(r)
	if verb != "json" || name == "" {
		NotFound(w, r)
		return nil
	}
	auth, err := registryAuth(r)
	if err != nil {
		return err
	}
	found, err := a.resolveImage(r.Context(), name, auth)
	if err != nil {
		return err
	}
	a.lookups.add(name, found)
	return writeJSON(w, http.StatusOK, found.DistributionInspect)
}
