package volumes_test

import (
	"testing"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/object"
	"skep/store/storetest"
	"skep/store/volumes"
)

func TestUnfit_ARehearsalTakesTheVolumeOfAPinnedService(t *testing.T) {
	spare := &object.Node{}
	spare.Description.Hostname = "spare"
	spare.Description.Engine.Labels = object.WithFormat(nil)
	var spec swarm.ServiceSpec
	spec.Name = "db"
	spec.TaskTemplate.Placement = &swarm.Placement{Constraints: []string{"node.hostname==n3"}}
	spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Image: "db", Mounts: []mount.Mount{{
		Type: mount.TypeVolume, Source: "pg", Target: "/data", VolumeOptions: &mount.VolumeOptions{DriverConfig: &mount.Driver{Name: object.VolumeDriver}},
	}}}
	for _, rehearsal := range []int64{0, 1} {
		s, v := storetest.New(t), &object.Volume{ID: "id", Name: "pg"}
		s.Write(t, func(tx *store.Tx) {
			tx.Create(&object.Cluster{ID: "swarm", Format: object.CurrentFormat, Rehearsal: rehearsal})
		})
		snap := s.Write(t, func(tx *store.Tx) {
			tx.Create(v)
			store.CreateService(tx, spec, nil)
		})
		if why := volumes.NewUsage(snap).Unfit(v, spare); (why == "") != snap.Rehearsal() {
			t.Errorf("in a rehearsal: %t; got %q", snap.Rehearsal(), why)
		}
	}
}
