package skepapi

import (
	"testing"

	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/object"
	"skep/store/storetest"
)

func TestFactsOf_HasTheRunningTasksThatAnUpdateWaitsForOrHasFailed(t *testing.T) {
	for name, c := range map[string]struct {
		reason object.Reason
		want   int
	}{
		"one that serves":             {object.ReasonNone, 0},
		"one that answers nothing":    {object.ReasonSilent, 1},
		"one that fails its requests": {object.ReasonFailsRequests, 1},
	} {
		s := storetest.New(t)
		var spec swarm.ServiceSpec
		spec.Name = "web"
		spec.Mode.Replicated = &swarm.ReplicatedService{Replicas: new(uint64(1))}
		spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Image: "web"}
		var id string
		s.Write(t, func(tx *store.Tx) {
			svc := store.CreateService(tx, spec, nil)
			svc.UpdateStatus = &swarm.UpdateStatus{State: swarm.UpdateStateUpdating}
			id = svc.ID
		})
		svc, _ := s.Snapshot().Services.Get(id)
		task := &object.Task{ID: "task", ServiceID: id, SpecVersion: svc.SpecVersion, Slot: 1, DesiredState: swarm.TaskStateRunning}
		task.Status.State = swarm.TaskStateRunning
		task.Explain(c.reason, "")
		s.Write(t, func(tx *store.Tx) { tx.Create(task) })
		if got := len(factsOf(s.Snapshot(), id).tasks); got != c.want {
			t.Errorf("%s: the facts have %d tasks, want %d", name, got, c.want)
		}
	}
}

func TestFactsOf_APausedUpdateIsNotDoneWhileATaskRunsOnAnExcludedNode(t *testing.T) {
	for name, c := range map[string]struct {
		placement swarm.Placement
		done      bool
	}{
		"a constraint that its node has":      {swarm.Placement{Constraints: []string{"node.id==n1"}}, true},
		"a constraint that excludes its node": {swarm.Placement{Constraints: []string{"node.id==n2"}}, false},
		"a platform that excludes its node":   {swarm.Placement{Platforms: []swarm.Platform{{OS: "windows"}}}, false},
	} {
		s := storetest.New(t)
		var spec swarm.ServiceSpec
		spec.Name = "web"
		spec.Mode.Replicated = &swarm.ReplicatedService{Replicas: new(uint64(1))}
		spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Image: "web"}
		var id string
		s.Write(t, func(tx *store.Tx) {
			tx.Create(&object.Node{Node: swarm.Node{ID: "n1"}})
			id = store.CreateService(tx, spec, nil).ID
		})
		svc, _ := s.Snapshot().Services.Get(id)
		s.Write(t, func(tx *store.Tx) {
			tx.Create(&object.Task{ID: "task", ServiceID: id, SpecVersion: svc.SpecVersion, Slot: 1, NodeID: "n1", DesiredState: swarm.TaskStateRunning})
			spec.TaskTemplate.Placement = &c.placement
			store.UpdateService(tx, svc, spec, nil).UpdateStatus = &swarm.UpdateStatus{State: swarm.UpdateStatePaused}
		})
		if got := factsOf(s.Snapshot(), id).updated; got != c.done {
			t.Errorf("%s: updated is %v", name, got)
		}
	}
}
