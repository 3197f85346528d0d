package skepapi

import (
	"context"
	"time"

	"github.com/moby/moby/api/types/system"

	"skep/admin"
	"skep/admin/api"
	"skep/admin/engine/httpapi"
	"skep/admin/engine/remote"
	"skep/admin/engine/swarmcheck"
	"skep/admin/engine/swarmstate"
	"skep/admin/overview"
	"skep/admin/problems"
	"skep/store"
	"skep/store/object"
)

// Swarm is the node's membership, as far as problems show in it.
type Swarm interface {
	swarmstate.Source
	AuthorityProblem() string
}

// MonitorAPI serves the problems of the node and its swarm, and what the dashboard needs besides
// Docker's routes.
type MonitorAPI struct {
	Router *httpapi.Router
	Swarm  Swarm
	State  *swarmstate.State
	Nodes  *remote.Client
	Host   interface {
		Info(ctx context.Context) (system.Info, error)
	}
	Networks interface {
		Health(ctx context.Context) object.NetworkHealth
	}
	Containers Containers
	// NetworksPrepared reports whether Networks.Health answers at once. Nil means that it always does.
	NetworksPrepared func() bool
	// Examine adds what the node knows of itself. It may be nil.
	Examine func(*problems.Facts)
	// Disks returns the file systems with the node's data. It may be nil.
	Disks func() []problems.Disk
	// Volumes returns the swarm volumes.
	Volumes func(*store.Snapshot, time.Time) []api.Volume
	// Checks are those of other packages.
	Checks []swarmcheck.Check
	// Reports returns the problems that the swarm's nodes find of themselves. It may be nil.
	Reports func(context.Context) problems.Reports
	// Memory has the starts of problems. It may be nil.
	Memory *problems.Memory
	// Ports lists the ports at which this machine answers the internet. It may be nil.
	Ports func(context.Context) (api.Ports, error)
	// FacesInternet reports whether the internet may reach this machine. It may be nil.
	FacesInternet func() bool
	// Usages reads the counters of this node's tasks. It may be nil.
	Usages func() api.Usages
	// Version is the product's version.
	Version string

	meter   overview.Meter
	loads   overview.Loads
	reports overview.Reports
}

// Routes returns the routes for clients.
func (a *MonitorAPI) Routes() []admin.Route {
	return []admin.Route{
		a.Router.Read("GET /skep/problems", a.listProblems),
		a.Router.Read("GET /skep/problems/accepted", a.listAcknowledgements),
		a.Router.Write(admin.Operator, "POST /skep/problems/accepted", a.acknowledge),
		a.Router.Write(admin.Operator, "DELETE /skep/problems/accepted/{problem}", a.unacknowledge),
		a.Router.Read("GET /skep/overview", a.followOverview),
		a.Router.Read("GET /skep/services/{id}/history", a.serviceHistory),
		a.Router.Read("GET /skep/services/{id}/usage", a.serviceUsage),
		a.Router.Read("GET /skep/nodes/{id}/usage", a.nodeUsage),
		a.Router.Read("GET "+api.PortsPath, a.listPorts),
		a.Router.Read("GET "+api.PlainContainersPath, a.listContainers),
		a.loadRoute(),
	}
}

// PeerRoutes returns the routes for managers.
func (a *MonitorAPI) PeerRoutes() []admin.Route {
	return []admin.Route{a.loadRoute(), a.usageRoute(), a.nodePortsRoute(), a.nodeContainersRoute()}
}
