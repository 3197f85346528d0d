package endpoints_test

import (
	"slices"
	"testing"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/labelspec"
	"skep/store/object"
)

func TestState_GivesTheHostNameOfASlotToTheTaskThatRuns(t *testing.T) {
	const running, held, stop = swarm.TaskStateRunning, swarm.TaskStateReady, swarm.TaskStateShutdown
	for _, tt := range []struct {
		name           string
		node           swarm.NodeState
		state, desired swarm.TaskState
		holds          bool
	}{
		{name: "it waits for its predecessor", node: "ready", state: held, desired: held},
		{name: "it starts", node: "ready", state: swarm.TaskStateStarting, desired: running, holds: true},
		{name: "it hands over to its peers", node: "ready", state: running, desired: stop, holds: true},
		{name: "only the leader misses its node", node: "down", state: running, desired: running, holds: true},
		{name: "it was given up with its node", node: "down", state: running, desired: stop},
	} {
		w := newWorld(t)
		w.put(node("n1", tt.node), node("n2", "ready"), network("a"), service("s", "a"), called(revision("s"), "db-{{.Task.Slot}}"),
			task("t", "s", "n1", tt.state, tt.desired, "a"), attachment("client", "n2", "a"))
		w.follow()
		if names := newFollower("n2").hear(t, w.state).Networks["a"].Endpoints["t"].Names; slices.Contains(names, "db-1") != tt.holds {
			t.Errorf("%s: its names are %q", tt.name, names)
		}
	}
}

// On a shared network, db-1 of a copy must never resolve to db-1 of its source.
func TestState_TheHostNamesOfReplicasBelongToTheirStack(t *testing.T) {
	for hostname, want := range map[string][]string{"db-{{.Task.Slot}}": {"db-1", "db-2", "web-s"}, "db-{{.Node.Hostname}}": {"web-s"}} {
		w, svc := newWorld(t), service("s", "a")
		svc.Spec.Labels = map[string]string{labelspec.Stack: "shop"}
		svc.Spec.Mode.Replicated = &swarm.ReplicatedService{Replicas: new(uint64(2))}
		svc.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Hostname: hostname}
		w.put(node("n1", "ready"), network("a"), svc, revision("s"), task("t", "s", "n1", "running", "running", "a"))
		w.follow()
		f := newFollower("n1")
		f.cursor.Format = object.CurrentFormat
		var got []string
		for _, fact := range f.hear(t, w.state).Edge {
			got = append(got, fact.Member.Names...)
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s: the stack has the names %q, want %q", hostname, got, want)
		}
	}
}
