package orchestrator_test

import (
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/manager/orchestrator"
	"skep/store"
	"skep/store/object"
)

// Replica 1 has been updated long ago, and the case decides whether it is healthy.
func TestUpdate_TakesOneReplicaOfAStoreAtATime(t *testing.T) {
	const own = "data-{{.Task.Slot}}"
	for _, tt := range []struct {
		name, volume, failureAction string
		health                      [3]object.Reason
		replaces                    []int
	}{
		{name: "it has caught up", volume: own, replaces: []int{2}},
		{name: "it is catching up", volume: own, health: [3]object.Reason{object.ReasonUnchecked}},
		{name: "it is unhealthy", volume: own, health: [3]object.Reason{object.ReasonUnhealthy}},
		{name: "so is another, which may need the update", volume: own, health: [3]object.Reason{0: object.ReasonUnhealthy, 2: object.ReasonUnhealthy}, replaces: []int{3}},
		{name: "the user has asked to continue", volume: own, failureAction: "continue", health: [3]object.Reason{object.ReasonUnhealthy}, replaces: []int{2}},
		{name: "it is no store", volume: "web_anon.tmp.{{.Task.Slot}}", health: [3]object.Reason{object.ReasonUnhealthy}, replaces: []int{2}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			spec := replicas(3)
			spec.UpdateConfig = &swarm.UpdateConfig{Parallelism: 1, FailureAction: swarm.FailureAction(tt.failureAction)}
			spec.TaskTemplate.ContainerSpec.Mounts = []mount.Mount{{Type: mount.TypeVolume, Source: tt.volume, Target: "/data"}}
			s := set(t, spec)
			add := func(slot int) {
				running := s.task(task{id: strconv.Itoa(slot), slot: slot, node: activeNode, desired: "running", state: "running"})
				running.Reason = tt.health[slot-1]
				s.Write(t, func(tx *store.Tx) { tx.Create(running) })
			}
			add(2)
			add(3)
			s.Write(t, func(tx *store.Tx) {
				next := s.service.Clone().(*object.Service).Spec
				next.TaskTemplate.ContainerSpec.Image = "v2"
				store.UpdateService(tx, s.service, next, nil)
			})
			s.reload()
			add(1)
			changes, _ := orchestrator.Plan(s.Snapshot(), s.service.ID, time.Now().Add(time.Hour))
			var replaced []int
			for _, o := range changes.Create {
				replaced = append(replaced, o.(*object.Task).Slot)
			}
			if !slices.Equal(replaced, tt.replaces) {
				t.Errorf("the update replaces the replicas %v, want %v", replaced, tt.replaces)
			}
		})
	}
}
