package engine

import (
	"net/http"
	"slices"

	"skep/admin"
)

func (a *API) containerRoutes() []admin.Route {
	return slices.Concat([]admin.Route{
		a.read("GET /containers/json", a.containerList),
		a.read("GET /containers/{id}/logs", a.logsOnItsNode),
		a.write(admin.Operator, "POST /containers/create", withBuildxAdvice(a.containerCreate)),
		a.write(admin.Operator, "POST /containers/prune", a.containerPrune),
		a.write(admin.Operator, "POST /containers/{id}/start", verb(a.containerStart)),
		a.write(admin.Operator, "POST /containers/{id}/stop", verb(a.containerStop)),
		a.write(admin.Operator, "POST /containers/{id}/restart", verb(a.containerRestart)),
		a.write(admin.Operator, "POST /containers/{id}/kill", verb(a.containerKill)),
		a.write(admin.Operator, "POST /containers/{id}/pause", verb(a.containerPause)),
		a.write(admin.Operator, "POST /containers/{id}/unpause", verb(a.containerUnpause)),
		a.write(admin.Operator, "POST /containers/{id}/rename", verb(a.containerRename)),
		a.write(admin.Operator, "POST /containers/{id}/update", a.containerUpdate),
		stream(a.write(admin.Admin, "GET /containers/{id}/attach/ws", a.containerAttachWebsocket)),
		a.write(admin.Operator, "DELETE /containers/{id}", verb(a.containerRemove)),
	}, a.reachableRoutes(a.onItsNode), a.unbuiltContainerRoutes())
}

// wait returns a POST route that changes nothing and is not audited.
func (a *API) wait(pattern string, h handler) admin.Route {
	return admin.Route{Pattern: pattern, Role: admin.Operator, Handler: a.serve(h)}
}

func (a *API) unbuiltContainerRoutes() []admin.Route {
	return []admin.Route{
		a.read("GET /containers/{id}/checkpoints", refuse("checkpoints are")),
		a.write(admin.Operator, "DELETE /containers/{id}/checkpoints/{name}", refuse("checkpoints are")),
		a.write(admin.Operator, "POST /containers/{id}/checkpoints", refuse("checkpoints are")),
	}
}

// refuse returns the handler of a route that is not implemented.
func refuse(what string) handler {
	return func(http.ResponseWriter, *http.Request) error { return unbuilt(what) }
}
