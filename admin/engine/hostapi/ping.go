package hostapi

import (
	"net/http"

	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/api/types/system"

	"skep/admin"
	"skep/admin/api"
	"skep/admin/engine/httpapi"
	"skep/admin/engine/swarmstate"
)

// PingAPI serves the routes by which clients find out what they talk to. A locked node has them, too.
type PingAPI struct {
	Router *httpapi.Router
	Host   Host
	Swarm  swarmstate.Membership
}

// Routes returns the routes for clients.
func (a *PingAPI) Routes() []admin.Route {
	return []admin.Route{
		a.Router.Read("GET /_ping", a.ping),
		a.Router.Read("GET /version", a.version),
	}
}

func (a *PingAPI) ping(w http.ResponseWriter, r *http.Request) error {
	h := w.Header()
	h.Set("Builder-Version", "1")
	h.Set("Cache-Control", "no-cache, no-store, must-revalidate")
	h.Set("Pragma", "no-cache")
	h.Set("Swarm", swarmHeader(a.Swarm.Info(r.Context())))
	h.Set("Content-Type", "text/plain; charset=utf-8")
	if r.Method == http.MethodHead {
		h.Set("Content-Length", "0")
		return nil
	}
	_, err := w.Write([]byte("OK"))
	return err
}

// swarmHeader returns the node's role in the swarm. Docker's command line hides
// commands by it.
func swarmHeader(s swarm.Info) string {
	switch {
	case s.LocalNodeState != swarm.LocalNodeStateActive:
		return string(s.LocalNodeState)
	case s.ControlAvailable:
		return "active/manager"
	}
	return "active/worker"
}

func (a *PingAPI) version(w http.ResponseWriter, r *http.Request) error {
	v, err := a.Host.Version(r.Context())
	if err != nil {
		return err
	}
	own := v.Version
	v.Version, v.Platform.Name = api.DockerVersion, api.ProductName+" "+own
	v.APIVersion, v.MinAPIVersion = httpapi.VersionString(httpapi.MaxVersion), httpapi.VersionString(httpapi.MinVersion)
	v.Components = []system.ComponentVersion{{
		Name:    "Engine",
		Version: v.Version,
		Details: map[string]string{
			"ApiVersion":    v.APIVersion,
			"MinAPIVersion": v.MinAPIVersion,
			"Arch":          v.Arch,
			"Os":            v.Os,
			"BuildTime":     v.BuildTime,
			"GitCommit":     v.GitCommit,
			"GoVersion":     v.GoVersion,
			"KernelVersion": v.KernelVersion,
			"Experimental":  "false",
		},
	}, {Name: api.ProductName, Version: own}}
	return httpapi.WriteJSON(w, http.StatusOK, v)
}
