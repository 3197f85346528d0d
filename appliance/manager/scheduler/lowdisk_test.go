package scheduler_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/manager/scheduler"
	"skep/store/labelspec"
	"skep/store/object"
)

func TestPlan_PrefersANodeWithRoomForImages(t *testing.T) {
	for count, want := range map[int]string{1: "n1", 2: "n2", 8: "n2"} {
		var nodes []*object.Node
		for i := range count {
			n := node(fmt.Sprint("n", i+1))
			n.Description.Engine.Labels = object.WithFormat(nil)
			nodes = append(nodes, n)
		}
		nodes[0].Description.Engine.Labels[labelspec.LowDisk] = "true"
		s, svc := swarmOf(t, swarm.ServiceSpec{}, nodes...)
		create(t, s, pending(svc, 1))
		if got := fmt.Sprint(once(s, time.Now())); got != "["+svc.Spec.Name+"-1 "+want+"]" {
			t.Errorf("among %d nodes: got %s, want %s", count, got, want)
		}
		if got, _ := scheduler.HomeFor(s.Snapshot(), nil, nil); got != want {
			t.Errorf("among %d nodes a new volume goes to %s, want %s", count, got, want)
		}
	}
}

func TestPlan_LeavesANodeAfterOneRejectionForRoom(t *testing.T) {
	for err, want := range map[string]string{"pull app: no space left on the node's disk": "n2", "No such image": "n1"} {
		s, svc := swarmOf(t, swarm.ServiceSpec{}, node("n1"), node("n2"))
		rejected := on(pending(svc, 1), "n1", swarm.TaskStateRejected)
		rejected.Status.Err = err
		rejected.AppliedAt = time.Now().UnixNano()
		create(t, s, rejected, pending(svc, 2))
		if got := fmt.Sprint(once(s, time.Now())); got != "["+svc.Spec.Name+"-2 "+want+"]" {
			t.Errorf("after %q: got %s, want %s", err, got, want)
		}
	}
}
