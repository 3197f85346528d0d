package scheduler_test

import (
	"cmp"
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/manager/scheduler"
	"skep/store/labelspec"
	"skep/store/object"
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
	removed := func(n *object.Node) { n.ID = "n3" }
	const adopt = "; if that machine has joined again, run 'skep volume adopt data-1 --node NODE'"
	const wayOut = "; to start without that data, give the service the label skep.data.anywhere=data-{{.Task.Slot}}"
	tests := []struct {
		name         string
		home         []change
		desired, old swarm.TaskState // of the earlier task; shutdown if empty
		neverRan     bool
		replicas     bool // they mount the same name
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
		{name: "too late", home: []change{late(time.Hour)}, want: waits + "it is down" + wayOut},
		{name: "down", home: []change{state("down")}, want: waits + "it is down" + wayOut},
		{name: "down and drained", home: []change{state("down"), availability("drain")}, want: waits + "it is down" + wayOut},
		{name: "drained", home: []change{availability("drain")}, want: "web-1 n2"},
		{name: "too small", home: []change{small}, want: waits + "insufficient resources on 1 node" + wayOut},
		{name: "excluded", home: []change{label("out", "yes")}, want: waits + "scheduling constraints not satisfied on 1 node" + wayOut},
		{name: "removed", home: []change{removed}, want: "web-1: waiting for volume data-1, whose node is no longer in the swarm" + adopt + wayOut},
		{name: "not restored", home: []change{label(labelspec.MissingPrefix+"data-1", "web")}, want: waits + "the restore of the swarm has not brought it back"},
		{name: "replicas, late", replicas: true, home: []change{late(time.Minute)}, want: waits + string(object.NodeLate)},
		{name: "replicas, too late", replicas: true, home: []change{late(time.Hour)}, want: "web-1 n1"},
		{name: "replicas, late and drained", replicas: true, home: []change{late(0), availability("drain")}, want: "web-1 n1"},
		{name: "replicas, down", replicas: true, home: []change{state("down")}, want: "web-1 n1"},
		{name: "replicas, drained", replicas: true, home: []change{availability("drain")}, want: "web-1 n1"},
		{name: "replicas, too small", replicas: true, home: []change{small}, want: "web-1 n1"},
		{name: "replicas, excluded", replicas: true, home: []change{label("out", "yes"), availability("pause")}, want: "web-1 n1"},
		{name: "replicas, removed", replicas: true, home: []change{removed}, want: "web-1 n1"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			source, mode := "data-{{.Task.Slot}}", swarm.ServiceMode{Replicated: &swarm.ReplicatedService{Replicas: new(uint64(2))}}
			if tt.replicas {
				source = "data-1"
			}
			s, svc := swarmOf(t, swarm.ServiceSpec{Mode: mode, TaskTemplate: swarm.TaskSpec{
				ContainerSpec: &swarm.ContainerSpec{Mounts: []mount.Mount{{Type: mount.TypeVolume, Source: source}}},
				Resources:     &swarm.ResourceRequirements{Reservations: &swarm.Resources{NanoCPUs: 3e9}},
				Placement:     &swarm.Placement{Constraints: []string{"node.labels.out!=yes"}},
			}}, node("n1"), node("n2", tt.home...))
			old := on(pending(svc, 1), "n2", cmp.Or(tt.old, swarm.TaskStateShutdown))
			old.ID, old.DesiredState = "old", cmp.Or(tt.desired, swarm.TaskStateShutdown)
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
