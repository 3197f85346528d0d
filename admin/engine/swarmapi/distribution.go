package swarmapi

import (
	"net/http"

	"skep/admin"
	"skep/admin/engine/httpapi"
)

func (a *API) distributionRoutes() []admin.Route {
	return []admin.Route{a.Router.Read("GET /distribution/{name...}", a.distribution)}
}

// distribution replies with an image's digest and platforms, which clients use to
// pin the images of services.
func (a *API) distribution(w http.ResponseWriter, r *http.Request) error {
	name, verb := httpapi.NameAndVerb(r)
	if verb != "json" || name == "" {
		httpapi.NotFound(w, r)
		return nil
	}
	auth, err := httpapi.RegistryAuth(r)
	if err != nil {
		return err
	}
	found, err := a.ResolveImage(r.Context(), name, auth)
	if err != nil {
		return err
	}
	if found.Refusal != nil {
		// The client would take a remembered digest for the registry's, and may send it to another
		// node. Without one it sends the tag, for which the service may have a login.
		a.lookups.addRefused(name, found)
		return found.Refusal
	}
	a.lookups.add(name, found)
	return httpapi.WriteJSON(w, http.StatusOK, found.DistributionInspect)
}
