package runapi

import (
	"context"
	"maps"
	"sync"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
	"skep/admin/engine/swarmapi"
	"skep/admin/engine/swarmstate"
	"skep/store"
	"skep/store/labelspec"
	"skep/store/object"
)

// Before the leader rolls a release back, it finds out whether the old version would do better. It runs one task of it
// as a trial. That is a run without a client: it gets no traffic, writes to no volume, and ends with its manager.

// Try starts a trial of an earlier step of svc. It returns the ID of the trial's service, and a function that removes it.
func (a *API) Try(ctx context.Context, svc *object.Service, old *object.ReleaseStep) (id string, stop func(), err error) {
	err = a.State.Change(ctx, func(s *store.Snapshot, tx *store.Tx) error {
		earlier := asBefore(s, svc, old)
		spec, err := planTrial(s, earlier)
		if err == nil {
			id = createRun(tx, earlier, spec, old.Restricted)
		}
		return err
	})
	if err != nil {
		return "", nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	var renewing sync.WaitGroup
	renewing.Go(func() { _ = a.renew(ctx, id) }) // the caller sees that the trial is gone
	return id, func() {
		cancel()
		renewing.Wait()
		a.remove(ctx, id)
	}, nil
}

// asBefore returns svc with the spec of an earlier step, which names its networks.
func asBefore(s *store.Snapshot, svc *object.Service, old *object.ReleaseStep) *object.Service {
	earlier := swarmstate.Clone(svc)
	earlier.Spec = api.NameNetworks(object.Copy(*old.Spec), func(name string) string {
		for n := range s.Networks.By(store.ByName, name) {
			return n.ID
		}
		return ""
	})
	swarmapi.FillSpec(&earlier.Spec)
	// No user is here to grant other options than the service has now.
	earlier.Options = svc.Options && maps.Equal(object.OptionLabels(&svc.Spec), object.OptionLabels(&earlier.Spec))
	earlier.Devices, earlier.Hooks = svc.Devices && earlier.Options, svc.Hooks && earlier.Options
	return earlier
}

// planTrial returns the spec of a run that starts and is checked as a task of svc would be.
func planTrial(s *store.Snapshot, svc *object.Service) (swarm.ServiceSpec, error) {
	spec, _, err := plan(s, svc, api.RunRequest{NoInit: true})
	if err != nil {
		return spec, err
	}
	spec.Labels[labelspec.RunTrial] = labelspec.FormatTrial(svc.Spec.Labels)
	spec.Mode = swarm.ServiceMode{} // a node does not look at the ports of a job
	object.FillMode(&spec.Mode)
	trial, own := spec.TaskTemplate.ContainerSpec, svc.Spec.TaskTemplate.ContainerSpec
	trial.Healthcheck, trial.TTY, trial.OpenStdin = own.Healthcheck, own.TTY, own.OpenStdin
	return spec, nil
}
