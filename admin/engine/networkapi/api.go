// Package networkapi is the API of networks. One set of routes serves both the networks of this
// host and those of the swarm, and a name may mean either.
package networkapi

import (
	"context"
	"slices"

	"github.com/moby/moby/api/types/network"

	"skep/admin"
	"skep/admin/engine/eventlog"
	"skep/admin/engine/hostaccess"
	"skep/admin/engine/httpapi"
	"skep/admin/engine/remote"
	"skep/admin/engine/swarmstate"
)

// Containers attaches the node's containers to networks.
type Containers interface {
	ConnectNetwork(ctx context.Context, ref, name string, s *network.EndpointSettings) error
	DisconnectNetwork(ctx context.Context, ref, name string) error
}

// API serves the routes of networks.
type API struct {
	Router        *httpapi.Router
	Networks      Networks
	LocalNetworks LocalNetworks
	Overlays      Overlays // may be nil
	Containers    Containers
	Swarm         swarmstate.Membership
	State         *swarmstate.State
	Nodes         *remote.Client
	Guard         *hostaccess.Guard
	Events        *eventlog.Journal
}

// Routes returns the routes for clients.
func (a *API) Routes() []admin.Route {
	return slices.Concat(a.networkRoutes(), a.checkRoutes())
}

// PeerRoutes returns the route by which managers check a network on this node.
func (a *API) PeerRoutes() []admin.Route {
	return []admin.Route{a.Router.Read(checkPattern, a.localCheck)}
}
