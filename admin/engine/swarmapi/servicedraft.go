package swarmapi

import (
	"context"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/engine/volumeapi"
	"skep/store/httproute"
	"skep/store/ident"
	"skep/store/object"
	"skep/store/startorder"
)

// checkDraft refuses a spec because of its routes, its order of start or the swarm's volumes. old is nil for a new service.
func (a *API) checkDraft(ctx context.Context, d volumeapi.Draft, old *object.Service, spec swarm.ServiceSpec) error {
	if err := (httproute.Draft{State: d.State, Services: d.Services, Secrets: d.Secrets}).Check(old, spec, time.Now()); err != nil {
		return err
	}
	if err := (startorder.Draft{State: d.State, Services: d.Services}).Check(old, &spec, replacesTasks(d.State, old, spec)); err != nil {
		return err
	}
	return a.Volumes.CheckService(ctx, d, old, drafted(old, spec))
}

// drafted returns a service as it would be with spec. old may be nil.
func drafted(old *object.Service, spec swarm.ServiceSpec) *object.Service {
	if old == nil {
		return &object.Service{Service: swarm.Service{ID: ident.NewID(), Spec: spec}}
	}
	return &object.Service{Service: swarm.Service{ID: old.ID, Spec: spec}}
}
