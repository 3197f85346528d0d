package oscmd

import (
	"testing"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"skep/store/labelspec"
)

func TestAwaitedReplicas(t *testing.T) {
	for _, tt := range []struct {
		name, volume, node, errOfB string
		waits                      bool
	}{
		{name: "all are healthy", volume: "db-{{.Task.Slot}}", node: "a"},
		{name: "another is catching up", volume: "db-{{.Task.Slot}}", node: "a", errOfB: labelspec.Unchecked, waits: true},
		{name: "its own is unhealthy", volume: "db-{{.Task.Slot}}", node: "b", errOfB: labelspec.Unhealthy},
		{name: "it has no replica", volume: "db-{{.Task.Slot}}", node: "c", errOfB: labelspec.Unhealthy},
		{name: "they have no volumes of their own", volume: "cache", node: "a", errOfB: labelspec.Unhealthy},
	} {
		svc := swarm.Service{ID: "db"}
		svc.Spec.Mode.Replicated = &swarm.ReplicatedService{Replicas: new(uint64(2))}
		svc.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Mounts: []mount.Mount{{Type: mount.TypeVolume, Source: tt.volume}}}
		tasks := []swarm.Task{
			{ServiceID: "db", NodeID: "a", Status: swarm.TaskStatus{State: swarm.TaskStateRunning}},
			{ServiceID: "db", NodeID: "b", Status: swarm.TaskStatus{State: swarm.TaskStateRunning, Err: tt.errOfB}},
		}
		if why := awaitedReplicas([]swarm.Service{svc}, tasks, tt.node); (why != "") != tt.waits {
			t.Errorf("%s: got %q", tt.name, why)
		}
	}
}
