package scheduler_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/manager/scheduler"
	"skep/store"
	"skep/store/labelspec"
	"skep/store/object"
	"skep/store/volumes"
)

func bindingSpec() swarm.ServiceSpec {
	html := mount.Mount{Type: mount.TypeBind, Source: "/srv/shop/html", Target: "/www", ReadOnly: true}
	spec := swarm.ServiceSpec{TaskTemplate: swarm.TaskSpec{ContainerSpec: &swarm.ContainerSpec{Mounts: []mount.Mount{html}}}}
	spec.Labels = map[string]string{volumes.StackLabel: "shop", labelspec.Compose: "true"}
	return spec
}

func TestPlan_KeepsToTheNodesWithABindMountsPath(t *testing.T) {
	drained := func(n *object.Node) { n.Spec.Availability = swarm.NodeAvailabilityDrain }
	s, svc := swarmOf(t, bindingSpec(), node("n1", drained), node("n2"))
	decided := &object.StackDecisions{ID: "shop"}
	decided.Mounts = []object.MountDecision{{As: object.MountBind, Data: "/srv/shop/html", Nodes: []string{"n1"}}}
	s.Write(t, func(tx *store.Tx) { tx.Create(&object.Cluster{ID: "swarm", Format: object.CurrentFormat}) })
	s.Write(t, func(tx *store.Tx) { tx.Create(decided) })
	create(t, s, pending(svc, 1))
	var planner scheduler.Scheduler
	before := s.Since(0)
	changes, _ := planner.Plan(nil, before, time.Now().Add(time.Minute))
	if task := changes.Update[0].(*object.Task); task.NodeID != "" {
		t.Fatalf("the task is assigned to %s, which lacks the path", task.NodeID)
	}
	s.Write(t, func(tx *store.Tx) {
		stored, _ := tx.Base().StackDecisions.Get("shop")
		next := object.Copy(stored)
		next.Mounts[0].Nodes = []string{"n1", "n2"}
		tx.Update(next)
	})
	changes, _ = planner.Plan(before.Snapshot, s.Since(before.Snapshot.Index), time.Now().Add(time.Minute))
	if got := fmt.Sprint(describe(changes)); got != "["+svc.Spec.Name+"-1 n2]" {
		t.Errorf("once n2 has the path: got %s", got)
	}
}

func TestPlan_AvoidsLaterNodesWithoutStoredPaths(t *testing.T) {
	s, svc := swarmOf(t, bindingSpec(), node("n1"))
	s.Write(t, func(tx *store.Tx) { tx.Create(node("n2")) })
	create(t, s, on(pending(svc, 1), "n1", swarm.TaskStateRunning), pending(svc, 2))
	if got := fmt.Sprint(once(s, time.Now().Add(time.Minute))); got != "["+svc.Spec.Name+"-2 n1]" {
		t.Errorf("got %s, want the node that the service was deployed on", got)
	}
}
