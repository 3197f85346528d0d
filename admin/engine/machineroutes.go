package engine

import (
	"net/http"

	"github.com/containerd/errdefs"

	"skep/admin"
	"skep/admin/machine"
	"skep/store/errkind"
)

// machineRoutes returns those of [Config.MachineRoutes] that the node's own clients may use.
func (a *API) machineRoutes() (all []admin.Route) {
	for _, r := range a.MachineRoutes {
		switch r.Callers {
		case machine.Anyone, machine.Trusted:
			all = append(all, a.machineRoute(r, a.onNode(r.Handle)))
		case machine.Clients:
			all = append(all, a.machineRoute(r, r.Handle))
		case machine.Managers:
		}
	}
	return all
}

// machinePeerRoutes returns those that managers may use.
func (a *API) machinePeerRoutes() (all []admin.Route) {
	for _, r := range a.MachineRoutes {
		switch {
		case r.Callers == machine.Clients:
		case r.Callers == machine.Trusted && a.LocalExecOnly:
			all = append(all, a.machineRoute(r, func(http.ResponseWriter, *http.Request) error {
				return errkind.Errorf(errdefs.ErrPermissionDenied, "this node allows that only at its own address, not through a manager (admin.local_exec_only)")
			}))
		default:
			all = append(all, a.machineRoute(r, r.Handle))
		}
	}
	return all
}

func (a *API) machineRoute(r machine.Route, h handler) admin.Route {
	return admin.Route{Pattern: r.Pattern, Role: r.Role, Mutates: r.Audited, Handler: a.serve(h)}
}
