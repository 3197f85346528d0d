package scheduler_test

import (
	"cmp"
	"strings"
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

func TestPlan_ATaskStaysWithItsVolume(t *testing.T) {
	const waits = "web-1: waiting for node n2, which has volume data-1: "
	type change = func(*object.Node)
	state := func(s swarm.NodeState) change { return func(n *object.Node) { n.Status.State = s } }
	availability := func(a swarm.NodeAvailability) change { return func(n *object.Node) { n.Spec.Availability = a } }
	restarts := label(labelspec.Maintenance, "active")
	late := func(ago time.Duration) change {
		return func(n *object.Node) {
			n.Status, n.StateSince = swarm.NodeStatus{State: "down", Message: string(object.NodeLate)}, time.Now().Add(-ago).UnixNano()
		}
	}
	small := func(n *object.Node) { n.Description.Resources.NanoCPUs = 1 }
	tests := []struct {
		name         string
		home         []change
		desired, old swarm.TaskState // of the earlier task; shutdown if empty
		neverRan     bool
		deployed     bool // a deploy has decided that the task waits
		want         string
	}{
		{name: "fit", want: "web-1 n2"},
		{name: "the earlier task never ran", neverRan: true, old: "rejected", want: "web-1 n1"},
		{name: "restarting", home: []change{restarts, state("down"), availability("drain")}, want: waits + "it is in maintenance"},
		{name: "disconnected", home: []change{state("disconnected")}, want: waits + "it is not connected"},
		{name: "paused", home: []change{availability("pause")}, want: waits + "it is paused"},
		{name: "the earlier task is stopping", old: "running", want: waits + "it has insufficient resources until a task has stopped"},
		{
			name: "the earlier task runs on", desired: "running", old: "running",
			want: waits + "it has insufficient resources for the old and the new task at once, use --update-order stop-first",
		},
		{name: "late after a power cut", home: []change{late(time.Minute)}, want: waits + string(object.NodeLate)},
		{name: "too late", home: []change{late(time.Hour)}, want: "web-1 n1"},
		{name: "late and drained", home: []change{late(0), availability("drain")}, want: "web-1 n1"},
		{name: "down", home: []change{state("down")}, want: "web-1 n1"},
		{name: "down, and deployed to wait", deployed: true, home: []change{state("down")}, want: waits + "it is down: drain it to start without that data"},
		{name: "drained, and deployed to wait", deployed: true, home: []change{state("down"), availability("drain")}, want: "web-1 n1"},
		{name: "drained", home: []change{availability("drain")}, want: "web-1 n1"},
		{name: "too small", home: []change{small}, want: "web-1 n1"},
		{name: "excluded", home: []change{label("out", "yes"), availability("pause")}, want: "web-1 n1"},
		{name: "removed", home: []change{func(n *object.Node) { n.ID = "n3" }}, want: "web-1 n1"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			s, svc := swarmOf(t, swarm.ServiceSpec{TaskTemplate: swarm.TaskSpec{
				ContainerSpec: &swarm.ContainerSpec{Mounts: []mount.Mount{{Type: mount.TypeVolume, Source: "data-{{.Task.Slot}}"}}},
				Resources:     &swarm.ResourceRequirements{Reservations: &swarm.Resources{NanoCPUs: 3e9}},
				Placement:     &swarm.Placement{Constraints: []string{"node.labels.out!=yes"}},
			}}, node("n1"), node("n2", tt.home...))
			old := on(pending(svc, 1), "n2", cmp.Or(tt.old, swarm.TaskStateShutdown))
			old.ID, old.DesiredState = "old", cmp.Or(tt.desired, swarm.TaskStateShutdown)
			s.Write(t, func(tx *store.Tx) {
				c := &object.Cluster{Format: object.Needs(&object.StackDecisions{ID: "s"})}
				c.ID = "swarm"
				tx.Create(c)
			})
			s.Write(t, func(tx *store.Tx) {
				inStack := object.Copy(svc)
				if tt.deployed {
					inStack.Spec.Labels = map[string]string{volumes.StackLabel: "s"}
				}
				inStack.Spec.Mode.Replicated = &swarm.ReplicatedService{}
				tx.Update(inStack)
				decided := object.MountDecision{Service: svc.Spec.Name, Data: "data-{{.Task.Slot}}", Waits: tt.deployed}
				tx.Create(&object.StackDecisions{ID: "s", Decisions: object.Decisions{Mounts: []object.MountDecision{decided}}})
			})
			if !tt.neverRan {
				old.RunningSince = 1
			}
			create(t, s, old, pending(svc, 1))
			if got := strings.Join(once(s, time.Now()), "\n"); got != tt.want {
				t.Errorf("got %q, want %q", got, tt.want)
			}
		})
	}
}

func TestHomeFor_SuitsAllServicesOfARelease(t *testing.T) {
	current := func(n *object.Node) { n.Description.Engine.Labels = object.WithFormat(nil) }
	s, web := swarmOf(t, swarm.ServiceSpec{}, node("n1", current), node("n2", current), node("n3", current, label("ssd", "yes")))
	create(t, s, on(pending(web, 1), "n1", swarm.TaskStateRunning))
	type specs = []swarm.ServiceSpec
	constrained := func(c string) swarm.ServiceSpec {
		return swarm.ServiceSpec{TaskTemplate: swarm.TaskSpec{Placement: &swarm.Placement{Constraints: []string{c}}}}
	}
	large := web.Spec
	large.TaskTemplate.Resources = &swarm.ResourceRequirements{Reservations: &swarm.Resources{NanoCPUs: 3e9}}
	for name, tt := range map[string]struct {
		users    specs
		expected map[string]specs
		want     string
	}{
		"a new service":          {users: specs{{}}, want: "n2"},
		"a running one":          {users: specs{web.Spec}, want: "n1"},
		"the other's constraint": {users: specs{web.Spec, constrained("node.labels.ssd==yes")}, want: "n3"},
		"promised resources":     {users: specs{large}, expected: map[string]specs{"n1": {large}}, want: "n2"},
		"no node":                {users: specs{constrained("node.labels.ssd==no")}},
	} {
		if got, why := scheduler.HomeFor(s.Snapshot(), tt.users, tt.expected); got != tt.want || (got == "") == (why == "") {
			t.Errorf("%s: got %q, %q", name, got, why)
		}
	}
}
