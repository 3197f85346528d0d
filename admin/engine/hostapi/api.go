// Package hostapi is the API of one Docker host: its containers with their processes and files,
// its volumes, and the routes that describe the host. Images are in package imageapi, and networks
// in package networkapi.
package hostapi

import (
	"context"
	"slices"

	"github.com/moby/moby/api/types/container"

	"skep/admin"
	"skep/admin/engine/hostaccess"
	"skep/admin/engine/httpapi"
	"skep/admin/engine/remote"
	"skep/admin/engine/swarmstate"
)

// ContainerAPI serves the routes of containers and execs.
type ContainerAPI struct {
	Router     *httpapi.Router
	Containers Containers
	Files      Files
	Images     ImageStore
	Guard      *hostaccess.Guard
	State      *swarmstate.State
	// Locator, Swarm and TaskLogs reach the containers of tasks on other nodes.
	Locator  *remote.Locator
	Swarm    swarmstate.Membership
	TaskLogs TaskLogs
	// Volatile reports whether a path of the machine is in memory. It may be nil.
	Volatile func(path string) bool
	// AllowMounts refuses a container because of the swarm volumes that it names.
	AllowMounts func(context.Context, *container.HostConfig) error
	Volumes     Volumes
	// VolumesElsewhere returns those of the volumes whose data only other nodes have. It may be nil.
	VolumesElsewhere func(ctx context.Context, volumes []string) ([]string, error)

	runs operatorRuns
	// FacesInternet reports whether the internet may reach this machine. It may be nil.
	FacesInternet func() bool
}

// Routes returns the routes for clients.
func (a *ContainerAPI) Routes() []admin.Route {
	return slices.Concat(a.containerRoutes(), a.fileRoutes())
}

// PeerRoutes returns the routes by which managers reach the containers of tasks, and no others.
func (a *ContainerAPI) PeerRoutes(gate *remote.Gate) []admin.Route {
	return a.reachableRoutes(gate.ForTasks)
}
