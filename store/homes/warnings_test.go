package homes_test

import (
	"strings"
	"testing"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/homes"
	"skep/store/object"
	"skep/store/storetest"
)

// builtFor returns a service with one task and a local volume, whose image has only one architecture.
func builtFor(name, architecture string) swarm.ServiceSpec {
	spec := swarm.ServiceSpec{TaskTemplate: mounting(mount.Mount{Type: "volume", Source: "data"})}
	spec.Name, spec.Mode.Replicated = name, &swarm.ReplicatedService{Replicas: new(uint64(1))}
	spec.TaskTemplate.Placement = &swarm.Placement{Platforms: []swarm.Platform{{Architecture: architecture}}}
	return spec
}

func TestWarnings_RespectThePlatformsOfTheImage(t *testing.T) {
	s := storetest.New(t)
	var db *object.Service
	s.Write(t, func(tx *store.Tx) {
		db = store.CreateService(tx, builtFor("db", "amd64"), nil)
		for _, architecture := range []string{"amd64", "arm64"} {
			n := &object.Node{}
			n.ID, n.Description.Platform.Architecture = architecture, architecture
			tx.Create(n)
		}
	})
	db, _ = s.Snapshot().Services.Get(db.ID)
	task := &object.Task{ID: "t", ServiceID: db.ID, SpecVersion: db.SpecVersion, Slot: 1, NodeID: "amd64", RunningSince: 1}
	task.DesiredState, task.Status.State = swarm.TaskStateRunning, swarm.TaskStateRunning
	s.Write(t, func(tx *store.Tx) { tx.Create(task) })
	snap := s.Snapshot()

	if homes.Evicts(snap, db.Spec) || !homes.Evicts(snap, builtFor("db", "arm64")) {
		t.Error("only an image for another platform should evict the task")
	}
	if _, found := homes.Excluded(snap, db, builtFor("db", "arm64")); !found {
		t.Error("an image for another platform should exclude the node with the data")
	}
	if got := homes.SplitWarnings(snap, builtFor("backup", "arm64")).Texts(); !strings.Contains(strings.Join(got, ""), "volume data is split") {
		t.Errorf("got %q", got)
	}
}
