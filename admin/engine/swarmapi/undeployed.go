package swarmapi

import (
	"cmp"
	"context"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
	"skep/admin/engine/httpapi"
	"skep/admin/engine/pipeline"
	"skep/store"
	"skep/store/object"
)

// Undeployed returns a service as it would be if the caller created it, and warnings. It stores nothing, and
// leaves the check of the caller's rights and of the swarm's volumes to the code that runs a task of it.
func (a *API) Undeployed(ctx context.Context, s *store.Snapshot, spec swarm.ServiceSpec, logins api.RegistryLogins) (*object.Service, []string, error) {
	c := spec.TaskTemplate.ContainerSpec
	if c == nil {
		return nil, nil, httpapi.Invalid("service %.200s: ContainerSpec is missing", spec.Name)
	}
	FillSpec(&spec)
	if err := ResolvePayloads(s, c, nil); err != nil {
		return nil, nil, err
	}
	if err := cmp.Or(a.checkService(ctx, s, "", &spec), CheckLabels(nil, spec)); err != nil {
		return nil, nil, err
	}
	svc := pipeline.Drafted(nil, spec)
	svc.Auth = logins.For(c.Image)
	svc.Options, svc.Devices, svc.Hooks = LabelsApply(nil, spec), devicesApply(nil, spec), hooksApply(nil, spec)
	return svc, a.pinner(s, nil, &svc.Spec, svc.Auth).pin(ctx).Texts(), nil
}
