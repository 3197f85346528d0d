package servicecmd

import (
	"slices"
	"testing"

	"github.com/moby/moby/api/types/swarm"

	"skep/admin/api"
)

func TestRows_AddUpTheTasksOfAllNodes(t *testing.T) {
	now := reading{hosts: map[string]string{"a": "n-a", "b": "n-b"}, usages: api.Usages{
		"a": {At: 3000, CPUSeconds: 2, MemoryBytes: 10}, "b": {At: 9000, CPUSeconds: 3, MemoryBytes: 30, MemoryLimit: 40}, "new": {At: 3000, CPUSeconds: 9},
	}}
	for _, name := range []string{"idle", "web"} {
		now.services = append(now.services, swarm.Service{ID: name, Spec: swarm.ServiceSpec{Annotations: swarm.Annotations{Name: name}}})
	}
	for i, id := range []string{"a", "b", "new", "silent"} {
		now.tasks = append(now.tasks, swarm.Task{ID: id, NodeID: id, ServiceID: "web", Slot: i + 1, Status: swarm.TaskStatus{State: swarm.TaskStateRunning}})
	}
	now.tasks[0].Spec.Resources = &swarm.ResourceRequirements{Limits: &swarm.Limit{NanoCPUs: 5e8}}
	before := reading{usages: api.Usages{"a": {At: 1000, CPUSeconds: 1}, "b": {At: 7000, CPUSeconds: 1}, "silent": {At: 1}}}
	want := []row{{Service: "web", Running: 4, Measured: 2, CPUPercent: 150, MemoryBytes: 40, Limit: "CPU", LimitPercent: 100, Busiest: "web.2@n-b", BusiestPercent: 100}, {Service: "idle"}}
	if got := rowsOf(before, now); !slices.Equal(got, want) {
		t.Errorf("got %+v", got)
	}
}
