package hostapi

import (
	"context"
	"net/http"
	"slices"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin"
	"skep/admin/engine/eventlog"
	"skep/admin/engine/httpapi"
	"skep/admin/engine/swarmstate"
)

// SystemAPI serves the routes that sum up the host: info, disk usage, events and plugins.
type SystemAPI struct {
	Router     *httpapi.Router
	Host       Host
	Containers ContainerLister
	Images     ImageStore
	Builder    BuildCache
	Volumes    *VolumeAPI
	Events     *eventlog.Journal
	State      *swarmstate.State
	// Warnings returns the problems of the node and its swarm.
	Warnings func(ctx context.Context, info swarm.Info) []string
}

// Routes returns the routes for clients.
func (a *SystemAPI) Routes() []admin.Route {
	return append(a.pluginRoutes(),
		a.Router.Read("GET /info", a.info),
		a.Router.Read("GET /events", a.Events.Serve),
		a.Router.Read("GET /system/df", a.diskUsage),
	)
}

func (a *SystemAPI) info(w http.ResponseWriter, r *http.Request) error {
	ctx := r.Context()
	info, err := a.Host.Info(ctx)
	if err != nil {
		return err
	}
	containers, err := a.Containers.List(ctx, true, false)
	if err != nil {
		return err
	}
	info.Containers = len(containers)
	for _, c := range containers {
		switch c.State {
		case container.StateRunning, container.StateRestarting:
			info.ContainersRunning++
		case container.StatePaused:
			info.ContainersPaused++
		default:
			info.ContainersStopped++
		}
	}
	images, err := a.Images.List(ctx)
	if err != nil {
		return err
	}
	info.Images = len(images)
	info.NEventsListener = a.Events.Readers()
	info.Swarm = a.State.Info(ctx)
	// Clients only show warnings from this list.
	info.Warnings = slices.Concat(info.Warnings, info.Swarm.Warnings, a.Warnings(ctx, info.Swarm))
	return httpapi.WriteJSON(w, http.StatusOK, info)
}
