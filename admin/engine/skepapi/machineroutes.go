package skepapi

import (
	"net/http"
	"slices"

	"github.com/containerd/errdefs"

	"skep/admin"
	"skep/admin/api"
	"skep/admin/engine/httpapi"
	"skep/admin/engine/remote"
	"skep/store/errkind"
)

// MachineAPI serves the routes about one machine. A locked node has them, too.
type MachineAPI struct {
	Router *httpapi.Router
	Nodes  *remote.Client
	// OS is nil unless the machine runs the OS image.
	OS OS
	// MachineRoutes are the routes that other packages serve.
	MachineRoutes []api.Route
	// LocalExecOnly refuses managers what would let them run their own code on the machine.
	LocalExecOnly bool
}

// Routes returns the routes for clients.
func (a *MachineAPI) Routes() []admin.Route {
	return slices.Concat(a.osRoutes(), a.machineRoutes())
}

// PeerRoutes returns the routes for managers.
func (a *MachineAPI) PeerRoutes() []admin.Route {
	return slices.Concat(a.osManagerRoutes(), a.machinePeerRoutes())
}

// machineRoutes returns those of [MachineAPI.MachineRoutes] that the node's own clients may use.
func (a *MachineAPI) machineRoutes() (all []admin.Route) {
	for _, r := range a.MachineRoutes {
		switch r.Callers {
		case api.AnyCaller, api.TrustedCallers:
			all = append(all, a.machineRoute(r, a.Nodes.OnNode(r.Handle)))
		case api.ClientCallers:
			all = append(all, a.machineRoute(r, r.Handle))
		case api.ManagerCallers:
		}
	}
	return all
}

// machinePeerRoutes returns those that managers may use.
func (a *MachineAPI) machinePeerRoutes() (all []admin.Route) {
	for _, r := range a.MachineRoutes {
		switch {
		case r.Callers == api.ClientCallers:
		case r.Callers == api.TrustedCallers && a.LocalExecOnly:
			all = append(all, a.machineRoute(r, func(http.ResponseWriter, *http.Request) error {
				return errkind.Errorf(errdefs.ErrPermissionDenied, "this node allows this request only over a direct connection, not through a manager (admin.local_exec_only)")
			}))
		default:
			all = append(all, a.machineRoute(r, r.Handle))
		}
	}
	return all
}

func (a *MachineAPI) machineRoute(r api.Route, h httpapi.Handler) admin.Route {
	return admin.Route{Pattern: r.Pattern, Role: r.Role, Mutates: r.Audited, Stream: r.Stream, DryRun: r.DryRun, Handler: a.Router.Serve(h)}
}
