package homes_test

import (
	"strings"
	"testing"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/homes"
	"skep/store/labelspec"
	"skep/store/object"
	"skep/store/storetest"
)

func TestElsewhere_LeavesOutWhatANodeHasOrHad(t *testing.T) {
	s := storetest.New(t)
	s.Write(t, func(tx *store.Tx) { tx.Create(&object.Cluster{ID: "swarm", Format: object.CurrentFormat}) })
	names := []string{"unknown", "homed"}
	for name, tasks := range map[string]map[string]swarm.TaskState{
		"new":      nil,
		"cache":    {"n2": swarm.TaskStateRunning},
		"replicas": {"n2": swarm.TaskStateRunning},
		"marked":   {"n2": swarm.TaskStateRunning},
		"moved":    {"n1": swarm.TaskStateComplete, "n2": swarm.TaskStateRunning},
		"rejected": {"n1": swarm.TaskStateRejected, "n2": swarm.TaskStateRunning},
	} {
		names = append(names, name)
		spec := swarm.ServiceSpec{TaskTemplate: mounting(mount.Mount{Type: "volume", Source: "{{.Service.Name}}"})}
		spec.Name, spec.Mode.Replicated = name, &swarm.ReplicatedService{}
		if name == "replicas" {
			spec.Mode.Replicated.Replicas = new(uint64(2))
		}
		if name == "cache" {
			spec.Labels = map[string]string{labelspec.Anywhere: "{{.Service.Name}}"}
		}
		var svc *object.Service
		s.Write(t, func(tx *store.Tx) { svc = store.CreateService(tx, spec, nil) })
		svc, _ = s.Snapshot().Services.Get(svc.ID)
		for node, state := range tasks {
			task := &object.Task{ID: name + node, ServiceID: svc.ID, SpecVersion: svc.SpecVersion, Slot: 1, NodeID: node, Status: swarm.TaskStatus{State: state}}
			s.Write(t, func(tx *store.Tx) { tx.Create(task) })
		}
	}
	s.Write(t, func(tx *store.Tx) {
		n := &object.Node{Node: swarm.Node{ID: "n1"}}
		n.SetHome(object.Home{Service: "marked", Slot: 1, Volumes: []string{"marked"}})
		tx.Create(n)
		tx.Create(&object.Volume{ID: "v", Name: "homed", Home: "n2", Epoch: 1})
	})
	for node, want := range map[string]string{"n1": "homed rejected", "n2": ""} {
		if got := strings.Join(homes.Elsewhere(s.Snapshot(), node, names), " "); got != want {
			t.Errorf("%s: got %q, want %q", node, got, want)
		}
	}
}
