package volumeapi_test

import (
	"regexp"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin/engine/volumeapi"
	"skep/store"
	"skep/store/labelspec"
	"skep/store/object"
	"skep/store/storetest"
)

func TestCheckNodeRemoval_AsksForTheHomeOnlyIfItIsLost(t *testing.T) {
	for homeState, want := range map[swarm.NodeState]string{
		swarm.NodeStateDown:  "Bring this node or their home nodes back online",
		swarm.NodeStateReady: "If that machine is lost, or you do not need those writes, use --force",
	} {
		home, standby := &object.Node{}, &object.Node{}
		home.ID, home.Status.State = "a", homeState
		standby.ID, standby.Status.State = "b", swarm.NodeStateDown
		s := storetest.New(t)
		s.Write(t, func(tx *store.Tx) { tx.Create(&object.Cluster{ID: "swarm", Format: 4}) })
		s.Write(t, func(tx *store.Tx) {
			tx.Create(home)
			tx.Create(standby)
			tx.Create(&object.Volume{ID: "id", Name: "pg", Home: "a", Copies: []object.VolumeCopy{{Node: "b", Taken: 8, Ahead: true}}})
		})
		if err := volumeapi.CheckNodeRemoval(s.Snapshot(), standby); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("with a home that is %s: %v", homeState, err)
		}
	}
}

func TestCheckNodeRemoval_KeepsTheOnlyLocalDataOfATask(t *testing.T) {
	volume, directory := mount.Mount{Type: mount.TypeVolume, Source: "pg"}, mount.Mount{Type: mount.TypeBind, Source: "/srv/pg"}
	for name, c := range map[string]struct {
		mount            mount.Mount
		replicas         uint64
		anywhere         string
		movedOn, removed bool
		want             string
	}{
		"a local volume":          {mount: volume, replicas: 1, want: "volume pg of service db.*skep volume adopt.*drain a.*skep.data.anywhere.*--force"},
		"a bind mount":            {mount: directory, replicas: 1, want: "directory /srv/pg of service db"},
		"scaled to 0":             {mount: volume, want: "volume pg of service db"},
		"replicas":                {mount: volume, replicas: 2},
		"the data is not needed":  {mount: volume, replicas: 1, anywhere: "pg"},
		"the task runs elsewhere": {mount: volume, replicas: 1, movedOn: true},
		"the service was removed": {removed: true},
	} {
		n := &object.Node{Node: swarm.Node{ID: "a"}}
		n.Description.Hostname = "a"
		s := storetest.New(t)
		s.Write(t, func(tx *store.Tx) { tx.Create(&object.Cluster{ID: "swarm", Format: object.CurrentFormat}) })
		spec := swarm.ServiceSpec{
			Annotations:  swarm.Annotations{Name: "db", Labels: map[string]string{labelspec.Anywhere: c.anywhere}},
			Mode:         swarm.ServiceMode{Replicated: &swarm.ReplicatedService{Replicas: &c.replicas}},
			TaskTemplate: swarm.TaskSpec{ContainerSpec: &swarm.ContainerSpec{Mounts: []mount.Mount{c.mount}}},
		}
		if c.removed {
			n.SetHome(object.Home{Service: "db", Slot: 1, Volumes: []string{"pg"}})
		} else {
			s.Write(t, func(tx *store.Tx) { store.CreateService(tx, spec, nil) })
		}
		s.Write(t, func(tx *store.Tx) {
			tx.Create(n)
			for svc := range tx.Base().Services.All() {
				ran := object.Task{ID: "t1", ServiceID: svc.ID, SpecVersion: svc.SpecVersion, Slot: 1, NodeID: "a", DesiredState: swarm.TaskStateShutdown, RunningSince: 1}
				tx.Create(new(ran))
				if c.movedOn {
					ran.ID, ran.NodeID, ran.DesiredState, ran.Status.State = "t2", "b", swarm.TaskStateRunning, swarm.TaskStateRunning
					tx.Create(&ran)
				}
			}
		})
		err := volumeapi.CheckNodeRemoval(s.Snapshot(), n)
		if (err != nil) != (c.want != "") || err != nil && !regexp.MustCompile(c.want).MatchString(err.Error()) {
			t.Errorf("%s: got %v, want %q", name, err, c.want)
		}
	}
}
