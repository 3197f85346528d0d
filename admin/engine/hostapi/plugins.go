package hostapi

import (
	"net/http"

	"github.com/containerd/errdefs"

	"skep/admin"
	"skep/admin/engine/httpapi"
	"skep/store/errkind"
)

// pluginRoutes reply as a node on which no plugin is installed, and refuse to install one.
func (a *SystemAPI) pluginRoutes() []admin.Route {
	refused := httpapi.Refuse("plugins are")
	return []admin.Route{
		a.Router.Read("GET /plugins", listPlugins),
		a.Router.Read("GET /plugins/privileges", refused),
		a.Router.Read("GET /plugins/{name...}", inspectPlugin),
		a.Router.Write(admin.Admin, "POST /plugins/{name...}", refused),
		a.Router.Write(admin.Admin, "DELETE /plugins/{name...}", refused),
	}
}

func listPlugins(w http.ResponseWriter, _ *http.Request) error {
	return httpapi.WriteJSON(w, http.StatusOK, []struct{}{})
}

// inspectPlugin replies 404, because docker inspect tries every kind of object.
func inspectPlugin(_ http.ResponseWriter, r *http.Request) error {
	name, _ := httpapi.NameAndVerb(r)
	return errkind.Errorf(errdefs.ErrNotFound, "plugin %q not found: plugins are not supported", name)
}
