package swarmapi

import (
	"context"
	"fmt"
	"slices"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/engine/pipeline"
	"skep/store"
	"skep/store/datastore"
	"skep/store/object"
	"skep/store/volumes"
)

// A newer data store may convert its files as soon as it starts, and the older one may ruin files that are half
// converted. Only a user can know that it is safe to go back, so no automatic rollback does that.

// DataPlaces returns the volumes and directories to which the tasks of a spec can write.
func DataPlaces(s *store.Snapshot, spec *swarm.ServiceSpec) (places []object.Place) {
	for _, m := range volumes.AllMounts(s, spec.Name, &spec.TaskTemplate) {
		if place := object.PlaceOf(m); !m.ReadOnly && place != (object.Place{}) {
			places = append(places, place)
		}
	}
	return places
}

// MayHaveConverted reports whether svc has started another image than that of old on data that old would use.
func MayHaveConverted(s *store.Snapshot, svc *object.Service, old *swarm.ServiceSpec) bool {
	image, places := ContainerOf(svc.Spec).Image, DataPlaces(s, &svc.Spec)
	sharesData := slices.ContainsFunc(DataPlaces(s, old), func(p object.Place) bool { return slices.Contains(places, p) })
	if !sharesData || image == ContainerOf(*old).Image {
		return false
	}
	for t := range s.Tasks.By(store.ByService, svc.ID) {
		// A node starts a task before the managers hear of it, so one that was told to run counts.
		wasReleased := t.DesiredState == swarm.TaskStateRunning || t.Status.State == swarm.TaskStateFailed || t.RunningSince != 0
		hasStarted := wasReleased && t.NodeID != "" && t.Status.State != swarm.TaskStateRejected
		if rev := s.Revision(svc.ID, t.SpecVersion); hasStarted && rev != nil && object.ImageOf(&rev.Spec) == image {
			return true
		}
	}
	return false
}

// ListenedAsDataStore reports whether a task of a service has listened on the port of a data store. Unlike the image,
// that is known without asking a node.
func ListenedAsDataStore(s *store.Snapshot, svc *object.Service) bool {
	for t := range s.Tasks.By(store.ByService, svc.ID) {
		if datastore.Listens(t.Served.Ports) {
			return true
		}
	}
	return false
}

// downgradeStep refuses the automatic rollback of a data store's upgrade.
func downgradeStep() pipeline.Step {
	return pipeline.Step{For: pipeline.AutoRollback, Apply: func(_ context.Context, c *pipeline.Change, _ *store.Tx) error {
		if ListenedAsDataStore(c.State, c.Old) && MayHaveConverted(c.State, c.Old, c.Spec) {
			return fmt.Errorf("its new image may have begun to convert its data. If it has not, run 'skep service rollback %s'", c.Spec.Name)
		}
		return nil
	}}
}
